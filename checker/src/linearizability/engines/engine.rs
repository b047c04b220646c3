//! The algorithms that check linearizability, by name.

use std::str::FromStr;

use crate::described_enum::described_enum;
use crate::verdict::parse_name;

described_enum! {
    /// An algorithm that finds an order, or proves that there is none. See also [`crate::monitors`].
    pub enum Engine {
        Zones: "zones",
            "sorting; for objects that never hold a value twice, such as registers with distinct values";
        Monitor: "monitor",
            "sorting; for containers, counters and logs, mostly with distinct values";
        DepthFirst: "depth-first",
            "one order after another; for everything else that is not too large";
    }
}

/// Earlier names, which now mean [`Engine::DepthFirst`].
const OLD_NAMES: [&str; 4] = ["frontier", "beam", "relaxation", "windows"];

/// Earlier engines, for programs that still use their names.
#[expect(non_upper_case_globals, reason = "they were variants")]
impl Engine {
    /// A former engine, now an alias of [`Engine::DepthFirst`].
    pub const Frontier: Engine = Engine::DepthFirst;
    /// A former engine, now an alias of [`Engine::DepthFirst`].
    pub const Beam: Engine = Engine::DepthFirst;
    /// A former engine, now an alias of [`Engine::DepthFirst`].
    pub const Relaxation: Engine = Engine::DepthFirst;
    /// A former engine, now an alias of [`Engine::DepthFirst`].
    pub const Windows: Engine = Engine::DepthFirst;
}

impl Engine {
    /// All engines.
    pub const ALL: [Engine; 3] = Engine::VARIANTS;
}

impl FromStr for Engine {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if OLD_NAMES.contains(&text) {
            return Ok(Engine::DepthFirst);
        }
        parse_name(&Engine::ALL, text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn engines_are_found_by_their_names_and_by_earlier_ones() {
        for engine in Engine::ALL {
            assert_eq!(engine.name().parse(), Ok(engine));
        }
        for name in OLD_NAMES {
            assert_eq!(name.parse(), Ok(Engine::DepthFirst));
        }
        assert!("fastest".parse::<Engine>().is_err());
    }
}
