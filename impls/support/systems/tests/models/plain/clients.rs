//! The operations of clients in the plain model, and a brute-force check of linearizability.

use std::collections::BTreeSet;

use tribunal_checker::Specification;
use tribunal_machine::{Machine, NodeId, Outcome, Output, RequestId};
use tribunal_search::ModelSystem;
use tribunal_search::object::{Object, SpecificationOf};
use tribunal_search::system::{ClientOp, Response};

/// The ids of each operation's requests begin at a multiple of this.
const IDS_PER_OPERATION: u64 = 64;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Progress<R> {
    Planned,
    WaitsAt(NodeId),
    /// The operation's node has crashed without a response.
    Forgotten,
    /// The operation's node has reported that the outcome is unknown.
    Doubtful,
    Answered(R, NodeId),
    Failed,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Operation<R> {
    pub progress: Progress<R>,
    /// The operations that had their results when this one began.
    pub after: BTreeSet<usize>,
    pub requests: u8,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Clients<R>(pub Vec<Operation<R>>);

pub fn place_of(id: RequestId) -> usize {
    (id.0 / IDS_PER_OPERATION) as usize
}

/// Returns whether an output tells the client of this operation that it has failed.
pub fn refuses<M: Machine>(output: &Output<M>, place: usize) -> bool {
    let Output::Answer { id, outcome, .. } = output else {
        return false;
    };
    place_of(*id) == place && matches!(outcome, Outcome::Never(_) | Outcome::Redirect(_))
}

impl<R: Clone + PartialEq> Clients<R> {
    pub fn new(count: usize) -> Self {
        let planned = Operation {
            progress: Progress::Planned,
            after: BTreeSet::new(),
            requests: 0,
        };
        Clients(vec![planned; count])
    }

    /// Returns the operations that clients may invoke next. A client has one operation at a time.
    /// Equal operations are numbered in the order of their requests.
    pub fn askable<O>(&self, plan: &[ClientOp<O>], asks_again: bool) -> Vec<usize> {
        let is_over = |place: usize| self.result(place).is_some() || self.has_failed(place);
        let is_next = |place: usize| {
            let mut earlier = (0..place).filter(|other| plan[*other].client == plan[place].client);
            let follows = plan[place].follows;
            earlier.all(is_over) && follows.is_none_or(|other| self.0[other].requests > 0)
        };
        let is_askable = |place: &usize| match self.0[*place].progress {
            Progress::Planned => is_next(*place),
            Progress::Failed => asks_again,
            _ => false,
        };
        (0..plan.len()).filter(is_askable).collect()
    }

    pub fn ask(&mut self, place: usize, node: NodeId) -> RequestId {
        let answered = (0..self.0.len()).filter(|other| self.result(*other).is_some());
        let answered = answered.collect();

        let operation = &mut self.0[place];
        if operation.requests == 0 {
            operation.after = answered;
        }
        let id = place as u64 * IDS_PER_OPERATION + u64::from(operation.requests);
        operation.requests += 1;
        operation.progress = Progress::WaitsAt(node);
        RequestId(id)
    }

    /// Records a response. A client accepts only the first response, and only from the node that it
    /// has asked.
    pub fn hear(&mut self, place: usize, node: NodeId, outcome: Outcome<R>) {
        let progress = &mut self.0[place].progress;
        if *progress == Progress::WaitsAt(node) {
            *progress = match outcome {
                Outcome::Ok(result) => Progress::Answered(result, node),
                Outcome::Unknown(_) => Progress::Doubtful,
                Outcome::Never(_) | Outcome::Redirect(_) => Progress::Failed,
            };
        }
    }

    pub fn stop_waiting_at(&mut self, node: NodeId) {
        for operation in &mut self.0 {
            if operation.progress == Progress::WaitsAt(node) {
                operation.progress = Progress::Forgotten;
            }
        }
    }

    pub fn result(&self, place: usize) -> Option<&R> {
        match &self.0[place].progress {
            Progress::Answered(result, _) => Some(result),
            _ => None,
        }
    }

    pub fn has_failed(&self, place: usize) -> bool {
        self.0[place].progress == Progress::Failed
    }

    pub fn is_awaited(&self) -> bool {
        let mut all = self.0.iter();
        all.any(|operation| matches!(operation.progress, Progress::WaitsAt(_)))
    }

    pub fn is_everything_answered(&self) -> bool {
        use Progress::{Answered, Doubtful, Failed};
        let mut all = self.0.iter();
        all.all(|operation| matches!(operation.progress, Answered(..) | Doubtful | Failed))
    }
}

/// Checks linearizability by trying every order. An operation without a result may be left out, and
/// a failed one must be.
pub fn is_linearizable<S: ModelSystem>(system: &S, clients: &Clients<Response<S>>) -> bool {
    let may_have_effect =
        |place: &usize| clients.0[*place].requests > 0 && !clients.has_failed(*place);
    let left = (0..clients.0.len()).filter(may_have_effect).collect();
    has_order(
        system,
        clients,
        &S::Object::specification().initial(),
        &left,
    )
}

fn has_order<S: ModelSystem>(
    system: &S,
    clients: &Clients<Response<S>>,
    object: &<SpecificationOf<S> as Specification>::State,
    left: &BTreeSet<usize>,
) -> bool {
    let can_come_next = |place: &usize| {
        let mut rest = left.clone();
        rest.remove(place);
        let Some(call) = S::Object::call(system, &system.plan()[*place].operation) else {
            return has_order(system, clients, object, &rest);
        };
        let result = clients.result(*place).map(S::Object::returned);
        let next = S::Object::specification().step(object, &call, result.as_ref());
        clients.0[*place].after.is_disjoint(left)
            && next.is_some_and(|next| has_order(system, clients, &next, &rest))
    };
    left.iter().all(|place| clients.result(*place).is_none()) || left.iter().any(can_come_next)
}
