//! Enums whose variants have a name on the command line and a description.

/// Declares such an enum from one table, with `name`, `about` and `Display`. The description is
/// also the documentation of a variant. A last variant may hold a value with these two methods.
macro_rules! described_enum {
    (
        $(#[$attribute:meta])*
        pub enum $type:ident {
            $($variant:ident: $name:literal, $about:literal;)*
            $(#[$documentation:meta] $other:ident($value:ty);)?
        }
    ) => {
        $(#[$attribute])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $type {
            $(#[doc = $about] $variant,)*
            $(#[$documentation] $other($value),)?
        }

        impl $type {
            /// The variants without a value, in the order of the table.
            #[allow(dead_code, reason = "an enum may list its variants in another order")]
            const VARIANTS: [$type; [$($name),*].len()] = [$($type::$variant),*];

            /// The name on the command line.
            pub const fn name(self) -> &'static str {
                match self {
                    $($type::$variant => $name,)*
                    $($type::$other(value) => value.name(),)?
                }
            }

            /// A description in one line.
            pub const fn about(self) -> &'static str {
                match self {
                    $($type::$variant => $about,)*
                    $($type::$other(value) => value.about(),)?
                }
            }
        }

        impl std::fmt::Display for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.name())
            }
        }
    };
}

pub(crate) use described_enum;
