//! Turns the list of faults into `FaultKind`, `Fault`, and the matches that connect them.

macro_rules! fault_list {
    ($($(#[$doc:meta])* $variant:ident $(($options:ty))? = $name:literal => $def:path,)+) => {
        words! {
            /// A kind of fault.
            FaultKind, "a fault", { $($(#[$doc])* $variant = $name,)+ }
            and
            /// A fault from the system's own description.
            Own(OwnFault)
        }

        /// A fault with all of its own options, and no others.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub(crate) enum Fault {
            $($variant $(($options))?,)+
            Own(OwnFault),
        }

        impl Fault {
            /// Converts a fault of a schedule, as [`KindOptions::read`] does.
            pub fn read(written: &mut ScheduledFault, nodes: usize) -> Result<Fault, String> {
                Ok(match written.fault {
                    $(FaultKind::$variant => {
                        Fault::$variant $((<$options>::read(written, nodes)?))?
                    })+
                    FaultKind::Own(fault) => Fault::Own(fault),
                })
            }
        }

        impl FaultKind {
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
                    FaultKind::Own(_) => &BASE,
                }
            }
        }

        impl ScheduledFault {
            /// Draws the options of its kind, if that has any.
            pub(crate) fn draw_options(&mut self, rng: &mut FaultRng, options: &ScheduleOptions) {
                match self.fault {
                    $(FaultKind::$variant => { $(<$options>::draw(self, rng, options))? })+
                    FaultKind::Own(_) => {}
                }
            }
        }
    };
}

pub(super) use fault_list;
