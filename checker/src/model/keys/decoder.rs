//! Sorts the operations on one key into numbered *classes*, for a check against a user's model. The
//! calls of a class have the same operation, argument and response.
//!
//! To find the first violation, the checker also checks prefixes of the history. A call that
//! completes later is still open in such a prefix, so it needs a second class. That makes three
//! sorts of class:
//!
//! | call | `answer` | `completes` | the model's response |
//! |---|---|---|---|
//! | completed | as recorded | true | must match |
//! | the same call, while it is open | as recorded | false | may be anything |
//! | with unknown outcome | `Unknown` | false | may be anything |
//!
//! The second sort keeps its answer because a model may ask for a part of it, such as the id that
//! the server chose in `create() -> {"id": 3}`. The recorded value then saves guessing.

use std::sync::Arc;

use rustc_hash::FxHashMap;
use tribunal_histories::Value;

use crate::linearizability::calls::decoder::{Decoded, OpClass, OpDecoder, RawAnswer};
use crate::linearizability::calls::object::{CallClass, Object};
use crate::model::class_key::{Answer, ClassKey as ClassSignature};
use crate::model::memo::ModelCall;
use crate::model::steps::{CheckContext, KeySteps};
use crate::specification::{Effect, RawCall};

pub(super) struct ModelDecoder {
    context: Arc<CheckContext>,
    /// The call and the response of each class.
    signatures: Vec<ClassSignature>,
    /// The facts that the search needs about each class.
    classes: Vec<CallClass>,
    /// The number of each class, which is its index in both lists.
    numbers: FxHashMap<ClassSignature, u32>,
}

impl ModelDecoder {
    pub(super) fn boxed(context: Arc<CheckContext>) -> Box<dyn OpDecoder> {
        Box::new(ModelDecoder {
            context,
            signatures: Vec::new(),
            classes: Vec::new(),
            numbers: FxHashMap::default(),
        })
    }

    /// Returns the number of a class, and adds the class if it is new.
    fn intern(&mut self, signature: ClassSignature) -> u32 {
        if let Some(&class) = self.numbers.get(&signature) {
            return class;
        }

        let class_while_open = if signature.completes {
            self.intern(ClassSignature {
                completes: false,
                ..signature.clone()
            })
        } else {
            // The call is open in every prefix, so this is the number of its own class.
            self.classes.len() as u32
        };

        let operation = &self.context.model.operations()[signature.call.operation];
        // The search learns only whether the call is read-only. `None` stands where a built-in
        // specification names the state that a read needs.
        let effect = if operation.access.is_read() {
            Effect::Observe(None)
        } else {
            Effect::Other
        };
        let class = self.classes.len() as u32;
        self.classes.push(CallClass {
            effect,
            is_known: signature.completes,
            unknown: class_while_open,
        });
        self.signatures.push(signature.clone());
        self.numbers.insert(signature, class);
        class
    }
}

impl OpDecoder for ModelDecoder {
    fn classify(&mut self, raw: RawCall<'_>, answer: RawAnswer<'_>) -> Decoded<OpClass> {
        let operation = self.context.model.position(raw.f);
        let operation = operation.expect("the name is one of the specification");
        let answer = match answer {
            RawAnswer::Ok(_) if self.context.echoing.contains(&operation) => Answer::Echo,
            RawAnswer::Ok(value) => Answer::Known(Arc::new(Value::clone(value))),
            // The checker drops a failed call. It uses this class only in prefixes that end before
            // the failure, where the outcome is still unknown.
            RawAnswer::Failed | RawAnswer::Unknown => Answer::Unknown,
        };

        let completes = answer != Answer::Unknown;
        let argument = raw.argument.clone();
        let class = self.intern(ClassSignature {
            call: Arc::new(ModelCall {
                operation,
                argument,
            }),
            answer,
            completes,
        });
        if completes {
            return Ok(OpClass::Answered(class));
        }
        Ok(OpClass::Unanswered(class))
    }

    fn finish(self: Box<Self>) -> Arc<Object> {
        Arc::new(Object {
            initial: KeySteps::INITIAL,
            classes: self.classes,
            steps: Box::new(KeySteps::new(self.context, self.signatures)),
        })
    }
}
