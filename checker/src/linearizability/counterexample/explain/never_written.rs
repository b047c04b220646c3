//! Recognises the simplest kind of violation: an operation returned a value that nothing wrote. For
//! a container, that is an element that nothing added.
//!
//! For example, `write 3` fails, and a read then returns 3. The counterexample says that 3 was
//! never written, and points to the failed write.

use tribunal_histories::{Kind, Value};

use super::refutation::Refutation;
use crate::linearizability::calls::encode::KeyOp;
use crate::linearizability::calls::object::StateId;
use crate::linearizability::counterexample::witness::{WitnessAnswer, WitnessOp};
use crate::spec::Spec;

impl Refutation<'_> {
    /// Returns true if the refuted operation needs a register value that is not the initial one,
    /// and that no call can have written.
    pub(super) fn never_written(&self) -> bool {
        let spec = self.key.spec;
        if !spec.is_register() && spec != Spec::MultiRegister {
            return false;
        }
        self.needed_state().is_some_and(|wanted| {
            let mut calls = self.calls.iter();
            self.object.initial != wanted && !calls.any(|call| self.may_write(call.class, wanted))
        })
    }

    /// Returns the element in the refuted operation's response, if it was never put into the
    /// container. For a versioned register, the element is the value that was returned.
    pub(super) fn element_never_added(&self) -> Option<Value> {
        let refuted = self.op_ids[self.furthest.refuted? as usize];
        let WitnessAnswer(answer) = self.show_operation(refuted).seen?;
        let element = match (self.key.spec, answer) {
            (Spec::VersionedRegister, Value::List(pair)) => pair.into_iter().nth(1)?,
            (Spec::VersionedRegister, _) => return None,
            (spec, element) if spec.is_container() => element,
            _ => return None,
        };

        let initial = self.value(self.object.initial);
        let is_initial = matches!(&initial, Value::List(all) if all.contains(&element));
        let adds_it = |&operation: &u32| self.may_add(operation, &element);
        let has_source = is_initial || self.op_ids.iter().any(adds_it);
        (element != Value::Null && !has_source).then_some(element)
    }

    /// Returns whether an operation adds, or may add, this element.
    fn may_add(&self, operation: u32, element: &Value) -> bool {
        let invoked = self.prepared.pairs[operation as usize].invoked;
        let argument = &*self.prepared.value_at(invoked);
        match self.key.spec {
            Spec::VersionedRegister => contains_value(argument, element),
            _ => argument == element,
        }
    }

    /// Finds the failed operation that would have added `element_never_added`, or written the
    /// refuted value.
    pub(super) fn failed_writer(&self, element_never_added: Option<&Value>) -> Option<WitnessOp> {
        let wanted = self.needed_state();
        let would_have_written = |op: &KeyOp| match (element_never_added, wanted.zip(op.class())) {
            (Some(element), _) => self.may_add(op.operation, element),
            (None, state_and_class) => {
                state_and_class.is_some_and(|(wanted, class)| self.may_write(class, wanted))
            }
        };
        let has_failed = |op: &&KeyOp| self.prepared.kind_at(op.completed) == Kind::Fail;
        let failed = self
            .completed_ops()
            .filter(has_failed)
            .find(|it| would_have_written(it));
        failed.map(|op| self.show_operation(op.operation))
    }

    /// Returns whether a call can write the state `wanted`, as far as that is known without the
    /// state before the call.
    fn may_write(&self, class: u32, wanted: StateId) -> bool {
        let effect = self.object.effect(class);
        match effect.leaves() {
            Some(to) => to == wanted,
            None => !effect.is_read_only(),
        }
    }
}

/// Returns whether `value` is `wanted`, or a list that contains it at any depth.
fn contains_value(value: &Value, wanted: &Value) -> bool {
    let contains = |part| contains_value(part, wanted);
    value == wanted || matches!(value, Value::List(all) if all.iter().any(contains))
}
