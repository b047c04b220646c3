//! A client of transactions that span requests, for checks and simulations.
//!
//! A model's clients send whole transactions, and their history is checked as such. With the
//! setting `stepwise`, the node that receives a transaction simulates a slow client: it sends
//! `begin` at once, and then one operation or the `commit` each time its timer expires. Other
//! commits, vacuums and crashes can come between these requests. The real client gets all results
//! at the end.

use std::collections::{BTreeMap, VecDeque};

use tribunal_own::objects::spanning::Step;
use tribunal_own::objects::transactions::{Committed, OpResult, Operation};
use tribunal_own::replicated::Timer;
use tribunal_own::{Host, RequestId, Span};

use super::{Mvcc, Reply};

/// The transactions in progress, by their requests. All steps of a transaction use its request's
/// number.
pub(super) type StepwiseClients = BTreeMap<RequestId, StepwiseClient>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct StepwiseClient {
    /// The transaction's name; `None` until `begin` is answered.
    name: Option<u64>,
    unsent: VecDeque<Operation>,
    seen: Vec<OpResult>,
    has_sent_commit: bool,
    /// The reason why the commit was refused. The client then rolls its transaction back.
    refusal: Option<String>,
    /// True if the last request is answered, so that the client waits for the timer.
    is_ready: bool,
}

impl StepwiseClient {
    fn next_step(&mut self) -> Option<Step> {
        let name = self.name.filter(|_| self.is_ready)?;
        self.is_ready = false;

        if self.refusal.is_some() {
            return Some(Step::Rollback(name));
        }
        let operation = self.unsent.pop_front();
        self.has_sent_commit = operation.is_none();
        Some(operation.map_or(Step::Commit(name), |it| Step::Run(name, vec![it])))
    }

    /// Takes the reply to a step. Returns the reply to the whole transaction, if that has ended.
    fn on_reply(&mut self, reply: Reply) -> Option<Reply> {
        // This is the reply to the rollback after a refused commit.
        if let Some(why) = self.refusal.take() {
            return Some(Reply::Refused(why));
        }

        match reply {
            Reply::Done(begun) if self.name.is_none() => self.name = Step::name_in(&begun),
            Reply::Done(_) if self.has_sent_commit => {
                return Some(Reply::Done(Committed(std::mem::take(&mut self.seen))));
            }
            Reply::Done(Committed(seen)) => self.seen.extend(seen),
            Reply::Refused(why) if self.has_sent_commit => self.refusal = Some(why),
            failure => return Some(failure),
        }
        self.is_ready = true;
        None
    }
}

impl Mvcc {
    pub(super) fn begin_stepwise(
        &mut self,
        request: RequestId,
        operations: Vec<Operation>,
        host: &mut Host<'_, Self>,
    ) {
        let client = StepwiseClient {
            unsent: operations.into(),
            ..StepwiseClient::default()
        };
        self.stepwise.0.insert(request, client);
        self.send_step(request, Step::Begin, host);
    }

    /// Lets each client that is ready send its next request.
    pub(super) fn advance_stepwise(&mut self, host: &mut Host<'_, Self>) {
        let clients = self.stepwise.0.iter_mut();
        let steps = clients.filter_map(|(request, client)| Some((*request, client.next_step()?)));
        for (request, step) in Vec::from_iter(steps) {
            self.send_step(request, step, host);
        }
    }

    fn send_step(&mut self, request: RequestId, step: Step, host: &mut Host<'_, Self>) {
        tribunal_own::Protocol::on_request(self, request, step.into_call(), host);
    }

    /// Passes a reply to the simulated client of the request, if it has one. Returns the reply for
    /// the real client, if that is due.
    pub(super) fn pass_to_stepwise(
        &mut self,
        request: RequestId,
        reply: Reply,
        host: &mut Host<'_, Self>,
    ) -> Option<Reply> {
        // The timer is set while any client is ready. Setting it again would postpone it.
        let is_timer_set = self.stepwise.0.values().any(|client| client.is_ready);
        let Some(client) = self.stepwise.0.get_mut(&request) else {
            return Some(reply);
        };

        let last = client.on_reply(reply);
        if last.is_some() {
            self.stepwise.0.remove(&request);
        } else if !is_timer_set {
            host.set_timer(Timer::Again, Span::Retry);
        }
        last
    }
}
