//! Free choices of a state machine, such as a vote to commit or abort.
//!
//! A choice is an input like any other, but the state machine asks for it in the middle of a step.
//! So the *host* (whatever runs the state machine) stores its answers in a thread-local variable
//! before it calls the state machine, with [`Choices::during`], and [`choose`] takes them from
//! there. That also works for a state machine inside another one.
//!
//! A search does not know the choices in advance. If a call meets a choice without an answer, the
//! search undoes the call, and repeats it with an answer for each case.
//!
//! | host | answers |
//! |---|---|
//! | a search, a simulation | the answers of the path; at the first [open](OpenChoice) choice, the host undoes the call |
//! | a server | random answers, which its trace records |
//! | a replay | the answers of the trace or the script |

#![expect(
    clippy::disallowed_types,
    reason = "this is the host's side of a step, and no state of a machine"
)]

use std::cell::RefCell;
use std::fmt::Debug;

use crate::fingerprint::hash_of;

/// The maximum number of cases of one choice.
pub const CASES_MAX: usize = u8::MAX as usize;

/// The maximum number of choices in one call. A call with more is assumed to be in an endless loop.
const CHOICES_MAX: usize = 64;

thread_local! {
    static CURRENT: RefCell<Option<Choices>> = const { RefCell::new(None) };
}

/// The answers of a host to the choices in one call of a state machine.
#[derive(Clone, Debug, Default)]
pub struct Choices {
    /// The numbers of the cases for the first choices.
    given: Vec<u8>,
    /// The seed for all further choices. Without one, they take their first case.
    seed: Option<u64>,
    /// The numbers of the cases that were chosen so far.
    made: Vec<u8>,
    open: Option<OpenChoice>,
}

/// The first choice of a call for which the host had no answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct OpenChoice {
    /// The cases that the call had chosen before.
    pub earlier: Vec<u8>,
    /// The text of each case.
    pub cases: Vec<String>,
}

impl Choices {
    /// Answers the first choices with these cases.
    pub fn given(given: Vec<u8>) -> Self {
        Choices {
            given,
            ..Choices::default()
        }
    }

    /// Answers every choice at random.
    pub fn random(seed: u64) -> Self {
        Choices {
            seed: Some(seed),
            ..Choices::default()
        }
    }

    /// Runs `call`, and answers the choices that it makes.
    pub fn during<T>(&mut self, call: impl FnOnce() -> T) -> T {
        let _installed = Installed::new(self);
        call()
    }

    /// The numbers of the cases that were chosen, in order.
    pub fn made(&self) -> &[u8] {
        &self.made
    }

    /// Returns the first choice without an answer. The call has continued with that choice's first
    /// case.
    pub fn into_open(self) -> Option<OpenChoice> {
        self.open
    }

    /// Picks one of `count` cases for the next choice. `texts` describes the cases.
    fn answer(&mut self, count: usize, texts: &dyn Fn() -> Vec<String>) -> usize {
        let place = self.made.len();
        assert!(
            place < CHOICES_MAX,
            "the handler chooses without end: more than {CHOICES_MAX} times in one step"
        );

        let case = match (self.given.get(place), self.seed) {
            // A trace of another version may name a case that no longer exists. The states then
            // differ.
            (Some(given), _) => usize::from(*given).min(count - 1),
            (None, Some(seed)) => (hash_of(&(seed, place)).0 % count as u64) as usize,
            (None, None) => {
                // Note the first choice without an answer, and continue with its first case.
                self.open.get_or_insert_with(|| OpenChoice {
                    earlier: self.made.clone(),
                    cases: texts(),
                });
                0
            }
        };
        self.made.push(case as u8);
        case
    }
}

/// A guard that keeps a host's answers in the thread-local variable, and hands them back even after
/// a panic.
struct Installed<'a> {
    home: &'a mut Choices,
    /// The answers of an enclosing call, which the guard restores.
    outer: Option<Choices>,
}

impl<'a> Installed<'a> {
    fn new(home: &'a mut Choices) -> Self {
        let outer = CURRENT.replace(Some(std::mem::take(home)));
        Installed { home, outer }
    }
}

impl Drop for Installed<'_> {
    fn drop(&mut self) {
        *self.home = CURRENT.replace(self.outer.take()).unwrap_or_default();
    }
}

/// Returns the case that the host chooses. Outside [`Choices::during`], that is the first.
///
/// # Panics
///
/// If there is no case, or more than [`CASES_MAX`].
pub fn choose<T: Debug>(cases: impl IntoIterator<Item = T>) -> T {
    // Take one more than the limit, so that too many cases are noticed without collecting them all.
    let mut cases = Vec::from_iter(cases.into_iter().take(CASES_MAX + 1));
    let texts = || Vec::from_iter(cases.iter().map(|case| format!("{case:?}")));
    let case = choose_number(cases.len(), &texts);
    cases.swap_remove(case)
}

fn choose_number(count: usize, texts: &dyn Fn() -> Vec<String>) -> usize {
    assert!(count > 0, "a choice needs at least one case");
    assert!(count <= CASES_MAX, "a choice has at most {CASES_MAX} cases");
    if count == 1 {
        return 0;
    }
    CURRENT.with_borrow_mut(|choices| choices.as_mut().map_or(0, |it| it.answer(count, texts)))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn two_choices() -> (char, bool) {
        (choose(['a', 'b', 'c']), choose([false, true]))
    }

    #[test]
    fn the_first_choice_without_an_answer_is_open() {
        let mut choices = Choices::given(vec![2]);
        assert_eq!(choices.during(two_choices), ('c', false));
        assert_eq!(choices.made(), [2, 0]);

        let open = choices.into_open().unwrap();
        assert_eq!(open.earlier, [2]);
        assert_eq!(open.cases, ["false", "true"]);
    }

    #[test]
    fn a_single_case_is_no_choice() {
        let mut choices = Choices::default();
        assert_eq!(choices.during(|| choose([7])), 7);
        assert_eq!(choices.into_open(), None);
    }

    #[test]
    fn random_choices_reach_every_case_and_can_be_repeated() {
        let mut seen = BTreeSet::new();
        for seed in 0..100 {
            let mut random = Choices::random(seed);
            let chosen = random.during(two_choices);
            let mut again = Choices::given(random.made().to_vec());
            assert_eq!(again.during(two_choices), chosen);
            seen.insert(chosen);
        }
        assert_eq!(seen.len(), 6);
    }
}
