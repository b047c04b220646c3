//! Enums whose variants have names.

/// Declares an enum with a name for each variant, as in `Jsonl = "jsonl"`. The enum must be `Copy`.
/// It gets `ALL`, `name`, `named` and `Display`.
#[doc(hidden)]
#[macro_export]
macro_rules! named_enum {
    (
        $(#[$meta:meta])*
        pub enum $enum:ident { $($(#[$doc:meta])* $variant:ident = $name:literal,)+ }
    ) => {
        $(#[$meta])*
        pub enum $enum { $($(#[$doc])* $variant,)+ }

        impl $enum {
            /// Every variant, in order.
            pub const ALL: [$enum; [$($name),+].len()] = [$($enum::$variant),+];

            /// The name of the variant in flags, files and messages.
            pub const fn name(self) -> &'static str {
                match self { $($enum::$variant => $name,)+ }
            }

            /// The variant with this name.
            pub fn named(name: &str) -> Option<$enum> {
                $enum::ALL.into_iter().find(|variant| variant.name() == name)
            }
        }

        impl ::std::fmt::Display for $enum {
            fn fmt(&self, f: &mut ::std::fmt::Formatter<'_>) -> ::std::fmt::Result {
                f.pad(self.name())
            }
        }
    };
}
