//! Sequential consistency: whether a single order of all operations respects every session, and
//! every read returns the last write before it (Lamport 1979).
//!
//! This is NP-complete, even for one key if values repeat (Gibbons and Korach 1997; Cantin, Lipasti
//! and Smith 2003). So everything that can be inferred is inferred first (`saturation`), which
//! decides a single key with distinct values. Then, `search` tries orders session by session.

use super::acts::Acts;
use super::clocks::Clocks;
use super::saturation::{first_of, saturate};
use super::search::{Op, Precedence, Progress, Search};
use super::sources::Sources;
use super::{Found, Property, with_sources};
use crate::linearizability::meter::Meter;

pub(super) fn judge(acts: &Acts<'_>, property: Property, meter: &Meter<'_>) -> Found {
    with_sources(acts, property, &|sources| {
        let (clocks, ops) = (saturate(sources, meter)?, Op::of_acts(acts));
        let sessions = SessionOrder::new(acts, sources, &clocks);
        let mut search = Search::new(acts, &ops, 1, Box::new(sessions));
        let scope = match property {
            Property::PerKeySequential => " of the key",
            _ => "",
        };
        Ok(match search.run(u64::MAX, clocks.bytes(), meter) {
            Progress::Found(_) => Found::Valid,
            Progress::Refuted => Found::Invalid(search.witness(property, scope)),
            Progress::Paused => Found::GaveUp,
        })
    })
}

pub(super) fn per_key(acts: &Acts<'_>, meter: &Meter<'_>) -> Found {
    let property = Property::PerKeySequential;
    let mut found = Found::Valid;
    for acts in &acts.by_key() {
        match judge(acts, property, meter) {
            Found::Valid => {}
            Found::Invalid(witness) => return Found::Invalid(witness),
            gave_up => found = gave_up,
        }
    }
    found
}

/// The order of each session, and what saturation has inferred.
struct SessionOrder<'a> {
    acts: &'a Acts<'a>,
    clocks: &'a Clocks,
    /// The first node of each act, if anything is known about it.
    nodes: Vec<Option<u32>>,
    /// By session and number of nodes, the number of acts with these nodes.
    counts: Vec<Vec<u32>>,
    /// The number of placed acts in each session.
    positions: Vec<u32>,
}

impl<'a> SessionOrder<'a> {
    fn new(acts: &'a Acts<'a>, sources: &Sources, clocks: &'a Clocks) -> Self {
        let mut nodes = vec![None; acts.list.len()];
        let mut counts = vec![vec![0]; acts.sessions.len()];
        let mut place = vec![0; acts.list.len()];
        for list in &acts.sessions {
            for (at, &act) in (0..).zip(list) {
                place[act as usize] = at;
            }
        }
        for (number, node) in (0..).zip(&sources.nodes) {
            nodes[node.act as usize] = Some(first_of(sources, number));
            counts[node.session as usize].push(place[node.act as usize] + 1);
        }
        SessionOrder {
            acts,
            clocks,
            nodes,
            counts,
            positions: vec![0; acts.sessions.len()],
        }
    }

    fn session(&self, act: u32) -> usize {
        self.acts.list[act as usize].session as usize
    }
}

impl Precedence for SessionOrder<'_> {
    fn candidates(&self) -> Vec<u32> {
        let sessions = self.acts.sessions.iter().zip(&self.positions);
        let next = sessions.filter_map(|(list, &position)| list.get(position as usize));
        next.copied().collect()
    }

    fn is_ready(&self, act: u32) -> bool {
        let Some(node) = self.nodes[act as usize] else {
            return true;
        };
        let clock = self.clocks.before(node).iter().zip(&self.counts);
        let (session, mut others) = (self.session(act), clock.zip(&self.positions).enumerate());
        others.all(|(other, ((&nodes, counts), &position))| {
            other == session || counts[nodes as usize] <= position
        })
    }

    fn place(&mut self, act: u32) {
        let session = self.session(act);
        self.positions[session] += 1;
    }

    fn undo(&mut self, act: u32) {
        let session = self.session(act);
        self.positions[session] -= 1;
    }

    fn write_state(&self, row: &mut Vec<u32>) {
        row.extend(&self.positions);
    }
}
