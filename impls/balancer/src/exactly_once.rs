//! Requests that can arrive twice, but take effect once.
//!
//! A *front end* receives a client's request, gives it a ticket, and passes it to a *back end*, or
//! to several after a timeout. All back ends execute requests on one shared store, which the
//! balancer wraps in `ExactlyOnce`.

use std::collections::BTreeMap;
use std::marker::PhantomData;

use serde::{Deserialize, Serialize};
use tribunal_own::{NodeId, Object, Wire};

/// Identifies a request, whichever back ends it is sent to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Ticket {
    /// The front end that issued the ticket.
    pub front: NodeId,
    /// The number of that node's start.
    pub start: u64,
    /// The number of the request within that start, from 1.
    pub number: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Ticketed<C> {
    pub ticket: Ticket,
    /// The number up to which all requests are answered, and never repeated.
    pub settled: u64,
    pub call: C,
}

/// An object that executes each ticket once, and repeats the answer for a duplicate.
#[derive(Clone, Copy, Debug)]
pub struct ExactlyOnce<O>(PhantomData<fn() -> O>);

/// The state of the object, and the responses that are kept for front ends.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Answers<S, R> {
    object: S,
    /// The responses already given to each front end, kept for its retries.
    said: BTreeMap<NodeId, FrontSession<R>>,
}

impl<S: Default, R> Default for Answers<S, R> {
    fn default() -> Self {
        Answers {
            object: S::default(),
            said: BTreeMap::new(),
        }
    }
}

/// The kept responses for a front end, since its latest start.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct FrontSession<R> {
    start: u64,
    /// The number up to which no client waits for a response.
    settled: u64,
    answers: BTreeMap<u64, R>,
}

impl<R> FrontSession<R> {
    fn new(start: u64) -> Self {
        FrontSession {
            start,
            settled: 0,
            answers: BTreeMap::new(),
        }
    }
}

impl<O: Object> Object for ExactlyOnce<O>
where
    Ticketed<O::Call>: Wire,
{
    type State = Answers<O::State, O::Return>;
    type Call = Ticketed<O::Call>;
    type Return = Option<O::Return>;

    /// Executes a request, or repeats its response. Returns `None` if no client waits for the
    /// ticket.
    fn perform(state: &mut Self::State, request: &Ticketed<O::Call>) -> Option<O::Return> {
        let Ticket {
            front,
            start,
            number,
        } = request.ticket;
        let session = state.said.entry(front).or_insert(FrontSession::new(start));
        // The front end has restarted, so no client waits for its earlier tickets.
        if start > session.start {
            *session = FrontSession::new(start);
        }
        if start < session.start || number <= session.settled {
            return None;
        }
        if let Some(known) = session.answers.get(&number) {
            return Some(known.clone());
        }
        session.settled = session.settled.max(request.settled);
        // Forget the responses that the front end will never ask for again.
        session.answers = session.answers.split_off(&(session.settled + 1));
        let returned = O::perform(&mut state.object, &request.call);
        session.answers.insert(number, returned.clone());
        Some(returned)
    }

    /// Returns the sample call with this number, for models of this object. All samples come from
    /// one front end, each with its own ticket.
    fn change(number: u64) -> Ticketed<O::Call> {
        Ticketed {
            ticket: Ticket {
                front: NodeId(1),
                start: 1,
                number: number + 1,
            },
            settled: 0,
            call: O::change(number),
        }
    }
}
