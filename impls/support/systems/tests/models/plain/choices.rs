//! The free choices of one step. A step has one outcome for each way to make them.

use tribunal_machine::choices::Choices;

/// The cases that the handlers of a step get for their choices, in order.
#[derive(Default)]
pub struct Cases {
    given: Vec<u8>,
    /// The number of choices so far.
    pub made: usize,
    /// The number of cases of the first choice beyond the given ones.
    open: Option<usize>,
}

impl Cases {
    pub fn during<T>(&mut self, call: impl FnOnce() -> T) -> T {
        let rest = self.given.get(self.made..).unwrap_or_default();
        let mut choices = Choices::given(rest.to_vec());
        let result = choices.during(call);

        self.made += choices.made().len();
        self.open = self.open.or(choices.into_open().map(|it| it.cases.len()));
        result
    }
}

/// Takes a step with each sequence of cases that answers all its choices.
pub fn all_outcomes<T>(take: impl Fn(Cases) -> T, cases_of: impl Fn(&T) -> &Cases) -> Vec<T> {
    let (mut outcomes, mut waiting) = (Vec::new(), vec![Vec::new()]);
    while let Some(given) = waiting.pop() {
        let outcome = take(Cases {
            given: given.clone(),
            ..Cases::default()
        });
        match cases_of(&outcome).open {
            Some(count) => {
                waiting.extend((0..count as u8).map(|case| [&given[..], &[case]].concat()))
            }
            None => outcomes.push(outcome),
        }
    }
    outcomes
}
