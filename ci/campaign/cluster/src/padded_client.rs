//! A client that gives the system large values in place of the numbers of a workload.

use std::sync::Arc;

use tribunal_adapter::{BoxFuture, Client, Completion, Invocation, NodeNumber};
use tribunal_workload::Padding;

/// The maximum length of an error in the history. An error may quote a whole large value.
const ERROR_CHARACTERS_MAX: usize = 1000;

pub struct PaddedClient {
    pub client: Box<dyn Client>,
    pub padding: Arc<Padding>,
}

impl Client for PaddedClient {
    fn invoke<'a>(&'a mut self, invocation: &'a Invocation) -> BoxFuture<'a, Completion> {
        Box::pin(async move {
            let sent = self.padding.enlarge(invocation);
            let mut completion = self.client.invoke(&sent).await;
            match &mut completion {
                Completion::Ok(answer) => self.padding.reduce(invocation, answer),
                Completion::Fail(why) | Completion::Refused(why) | Completion::Info(why) => {
                    *why = format!("{why:.ERROR_CHARACTERS_MAX$}");
                }
            }
            completion
        })
    }

    fn node(&self) -> NodeNumber {
        self.client.node()
    }

    fn answered_by(&self) -> NodeNumber {
        self.client.answered_by()
    }
}
