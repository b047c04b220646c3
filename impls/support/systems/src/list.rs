use std::sync::OnceLock;

use tribunal_own::Registration;
use tribunal_runtime::systems::BuiltIn;
use tribunal_runtime::systems::examples::EXAMPLES;
use tribunal_search::registry;

/// An entry in the list of systems, in which the commands look up a system by name. It has the
/// system's model and its server.
#[derive(Clone, Copy)]
pub struct System {
    /// The system's name.
    pub name: &'static str,
    /// The model for `check` and `simulate`, if there is one.
    pub model: Option<fn() -> Box<dyn registry::System>>,
    /// The server for `run`, if there is one.
    pub server: Option<&'static BuiltIn>,
    /// True if the server is only for demonstration, so that campaigns do not include it.
    pub is_toy: bool,
    /// The protocol's own entry, if it is written with [`tribunal_own`].
    pub own: Option<Registration>,
}

/// Returns the shipped systems, in the order in which they are listed.
pub fn all() -> &'static [System] {
    static ALL: OnceLock<Vec<System>> = OnceLock::new();
    ALL.get_or_init(|| {
        let mut all = Vec::new();
        #[cfg(feature = "built-in-systems")]
        all.extend(crate::built_in::systems());
        all.extend(EXAMPLES.iter().map(|server| System {
            name: server.name,
            model: None,
            server: Some(server),
            is_toy: true,
            own: None,
        }));
        all
    })
}

impl From<Registration> for System {
    fn from(own: Registration) -> System {
        System {
            name: own.name,
            model: Some(own.model),
            server: (!own.is_only_model).then_some(own.server),
            is_toy: false,
            own: (!own.is_only_model).then_some(own),
        }
    }
}
