//! The macro `fault_list!`, which generates all code that has one case for each kind of fault.
//! `mod.rs` calls it once:
//!
//! ```text
//! fault_list! {
//!     Kill(KillOptions) = "kill" => processes::KILL,
//!     Pause = "pause" => processes::PAUSE,
//!     ; later {
//!         HELD_LINKS: HeldLinks(Strength) = "held-links" => packets::HELD_LINKS,
//!     }
//! }
//! ```
//!
//! A row has the variant, the type of the fault's own options if it has any, its name for users,
//! and its `FaultDef`: a constant with its description and its properties. The macro generates the
//! enum `FaultKind` without the options, the enum `Fault` with them, and the matches that connect
//! the two.
//!
//! A new variant of the public `FaultKind` would break users' exhaustive matches. So newer faults
//! go under `later`, and share the variant `Own` with the faults that a manifest defines:
//!
//! | fault | its `FaultKind` | its `FaultDef` |
//! |---|---|---|
//! | `kill` | `Kill` | from its row |
//! | `held-links` | `Own(OwnFault("held-links", Some(LaterFault::HeldLinks)))` | from its row |
//! | from a manifest | `Own(OwnFault(name, None))` | the default, `BASE` |
//!
//! A row under `later` begins with the name of a constant for that long value, here
//! `FaultKind::HELD_LINKS`. Its variant, `HeldLinks`, belongs to `LaterFault` and `Fault`.

macro_rules! fault_list {
    (
        $($(#[$doc:meta])* $variant:ident $(($options:ty))? = $name:literal => $def:path,)+
        ; later {
            $($(#[$later_doc:meta])* $constant:ident: $later:ident($later_options:ty) = $later_name:literal => $later_def:path,)+
        }
    ) => {
        // This declares the enum, with `ALL`, `name()` and the conversions from and to text. The
        // constants after `with` are listed in `ALL` too.
        words! {
            /// A kind of fault.
            FaultKind, "a fault", { $($(#[$doc])* $variant = $name,)+ }
            and
            /// A fault from the system's own description, or a newer built-in fault.
            Own(OwnFault) with [$($constant),+]
        }

        /// The built-in faults that are newer than the variants of [`FaultKind`].
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub(crate) enum LaterFault {
            $($later,)+
        }

        /// A fault with all of its own options, and no others.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub(crate) enum Fault {
            $($variant $(($options))?,)+
            $($later($later_options),)+
            Own(OwnFault),
        }

        impl Fault {
            /// Validates the options of a scheduled fault, for a cluster of `nodes` nodes. Writes
            /// their defaults back to `written`, so that a saved schedule shows them.
            pub fn read(written: &mut ScheduledFault, nodes: usize) -> Result<Fault, String> {
                Ok(match written.fault {
                    $(FaultKind::$variant => {
                        Fault::$variant $((<$options>::read(written, nodes)?))?
                    })+
                    $(FaultKind::$constant => Fault::$later(<$later_options>::read(written, nodes)?),)+
                    FaultKind::Own(fault) => Fault::Own(fault),
                })
            }
        }

        impl FaultKind {
            $(
                $(#[$later_doc])*
                pub const $constant: FaultKind =
                    FaultKind::Own(OwnFault($later_name, Some(LaterFault::$later)));
            )+

            /// Returns the fault's definition, completed with its kind and the names of its
            /// options.
            pub(crate) const fn def(self) -> &'static FaultDef {
                match self {
                    $(FaultKind::$variant => &FaultDef {
                        info: FaultInfo {
                            fault: FaultKind::$variant,
                            $(options: <$options>::NAMES,)?
                            ..$def.info
                        },
                        ..$def
                    },)+
                    $(FaultKind::Own(OwnFault(_, Some(LaterFault::$later))) => &FaultDef {
                        info: FaultInfo {
                            fault: FaultKind::$constant,
                            options: <$later_options>::NAMES,
                            ..$later_def.info
                        },
                        ..$later_def
                    },)+
                    FaultKind::Own(OwnFault(_, None)) => &BASE,
                }
            }
        }

        impl ScheduledFault {
            /// Chooses random values for the options of this kind of fault, if it has any.
            pub(crate) fn draw_options(&mut self, rng: &mut FaultRng, options: &ScheduleOptions) {
                match self.fault {
                    $(FaultKind::$variant => { $(<$options>::draw(self, rng, options))? })+
                    $(FaultKind::$constant => <$later_options>::draw(self, rng, options),)+
                    FaultKind::Own(_) => {}
                }
            }
        }
    };
}

pub(super) use fault_list;
