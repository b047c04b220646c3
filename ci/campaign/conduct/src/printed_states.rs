//! Compares the replicas of a third-party system by the state that its `digest` command prints.
//!
//! This happens at the end of a run. A printed state has no log position, so a replica that lags
//! looks like one that is wrong. The states are therefore polled until one of these holds:
//!
//! | the states | result |
//! |---|---|
//! | All replicas have printed the same state. | `Agree` |
//! | They differ, and none has changed for the time `patience`. | `StatesDiffer`, a violation |
//! | They still differ and change after several times as long. | `NotCompared` |
//! | A command has failed throughout `patience`, and the other states are equal. | `NotCompared` |

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tribunal_adapter::{BoxFuture, CommandLine, command};
use tribunal_cluster::commands::manifest_folder;
use tribunal_cluster::run_state::RunState;
use tribunal_nemesis::{Node, node_name};
use tribunal_record::digests::{Digests, StateDifference};
use tribunal_terminal::units::HumanTime;

use super::settling::poll_interval;

/// The file in a node's folder that holds its last printed state.
const STATE_FILE: &str = "digest";

/// The factor by which the wait grows while replicas keep changing. They may be catching up, but a
/// `digest` with a clock in it must not hold the run forever.
const CHANGING_FACTOR: u32 = 4;

/// The number of characters of a line that a report shows.
const LINE_LENGTH_MAX: usize = 200;

/// A node whose state is compared, with the command that prints the state.
#[derive(Clone)]
struct Replica {
    node: Node,
    line: CommandLine,
    /// The folder in which the command runs.
    folder: PathBuf,
    /// The file that receives the command's output.
    file: PathBuf,
}

/// The result of one poll: the hash of each node's state, or the reason why it has none.
type Poll = BTreeMap<Node, Result<u64, String>>;

/// Compares the nodes within each service, for a run that [`has_replicas`]. `patience` is how long
/// different states may stay unchanged.
pub async fn compare(run: &RunState, patience: Duration) -> Digests {
    let mut count = 0;
    for replicas in find_replicas(run) {
        match await_equal_states(&replicas, poll_all, patience).await {
            Digests::Agree(nodes) => count += nodes,
            other => return other,
        }
    }
    Digests::Agree(count)
}

/// Checks that the command succeeds for each replica. As in a run, it may fail until `patience` is over.
pub async fn try_commands(run: &RunState, patience: Duration) -> Result<(), String> {
    await_success(&find_replicas(run).concat(), poll_all, patience).await
}

/// Polls until the command succeeds for all replicas, whatever they print. `take_poll` is
/// `poll_all`, except in tests.
async fn await_success(
    replicas: &[Replica],
    take_poll: impl AsyncFn(&[Replica]) -> Poll,
    patience: Duration,
) -> Result<(), String> {
    let began = Instant::now();
    while let Some(failure) = describe_failure(&take_poll(replicas).await) {
        if began.elapsed() >= patience {
            return Err(failure);
        }
        sleep(poll_interval(began.elapsed())).await;
    }
    Ok(())
}

/// Returns whether any service has replicas that print their states.
pub fn has_replicas(run: &RunState) -> bool {
    !find_replicas(run).is_empty()
}

/// Returns the nodes of each service that has a `digest` and several nodes.
fn find_replicas(run: &RunState) -> Vec<Vec<Replica>> {
    let mut by_service: BTreeMap<Option<&str>, Vec<Replica>> = BTreeMap::new();
    for plan in run.plans.iter() {
        let Some(line) = run.system.digest_command(&plan.seen_by_clients(&run.plans)) else {
            continue;
        };
        let service = run.system.stack().and_then(|it| it.service_of(plan.node));
        let replicas = by_service.entry(service.map(|it| it.name.as_str()));
        replicas.or_default().push(Replica {
            node: plan.node,
            line,
            folder: manifest_folder(&*run.system, plan),
            file: plan.data.with_file_name(STATE_FILE),
        });
    }
    by_service.into_values().filter(|it| it.len() > 1).collect()
}

/// Polls the states until they are equal, stay different for `patience`, or keep changing for too
/// long.
async fn await_equal_states(
    replicas: &[Replica],
    take_poll: impl AsyncFn(&[Replica]) -> Poll,
    patience: Duration,
) -> Digests {
    let began = Instant::now();
    let (mut previous, mut changed_at) = (Poll::new(), began);
    let mut printed_by = BTreeMap::new();
    loop {
        let poll_began = Instant::now();
        let poll = take_poll(replicas).await;
        if has_common_state(&mut printed_by, &poll) {
            return Digests::Agree(replicas.len());
        }

        // Compare only the hashes, because the text of an error may differ each time.
        let hashes = |poll: &Poll| Vec::from_iter(poll.values().map(|it| it.clone().ok()));
        let has_changed = hashes(&poll) != hashes(&previous);
        if has_changed {
            changed_at = Instant::now();
        }

        // Count only up to the start of this poll. A slow command may have read its state then, and
        // says nothing about the time since.
        let stable_for = poll_began.saturating_duration_since(changed_at);
        if stable_for >= patience {
            return judge_stable_states(replicas, &poll, stable_for);
        }

        // Give up only while the states are changing. Once they have stopped, they get their full
        // `patience` above. The first poll differs from the empty `previous`, but is no change.
        let is_still_changing = has_changed && !previous.is_empty();
        if is_still_changing && began.elapsed() >= CHANGING_FACTOR * patience {
            return Digests::NotCompared(format!(
                "the states of the replicas still differed and changed {} after the final reads; \
                 `digest` must not print times, counters, or anything else that changes without clients",
                HumanTime(began.elapsed())
            ));
        }

        previous = poll;
        sleep(poll_interval(began.elapsed())).await;
    }
}

/// Adds a poll to `printed_by`, which has the nodes that have ever printed each state. Returns
/// whether all nodes have printed the same one, even if in different polls.
///
/// A system may change its state in the background, on all replicas alike. One poll can then find
/// n1 before such a change and n2 after it, although they agree.
fn has_common_state(printed_by: &mut BTreeMap<u64, BTreeSet<Node>>, poll: &Poll) -> bool {
    for (node, state) in poll {
        if let Ok(hash) = state {
            printed_by.entry(*hash).or_default().insert(*node);
        }
    }
    printed_by.values().any(|nodes| nodes.len() == poll.len())
}

async fn poll_all(replicas: &[Replica]) -> Poll {
    let mut tasks = JoinSet::new();
    for replica in replicas.iter().cloned() {
        let asking = async move { (replica.node, replica.print_state().await) };
        tasks.spawn(Box::pin(asking) as BoxFuture<'static, _>);
    }
    tasks.join_all().await.into_iter().collect()
}

impl Replica {
    /// Runs the command, and returns the hash of its output.
    async fn print_state(&self) -> Result<u64, String> {
        command::print_into(&self.line, &self.folder, &self.file).await?;
        hash_file(&self.file).map_err(|error| format!("printed what cannot be read: {error}"))
    }
}

/// Decides on states that have stopped changing. If they differ, blames a node with the rarest
/// state (`odd`), and compares it with a node that has the most common one (`usual`).
fn judge_stable_states(replicas: &[Replica], poll: &Poll, stable_for: Duration) -> Digests {
    let state_of = |replica: &Replica| poll[&replica.node].as_ref().ok();
    let count_alike = |one: &&Replica| {
        let alike = replicas.iter().filter(|it| state_of(it) == state_of(one));
        alike.count()
    };
    let answered = || replicas.iter().filter(|it| state_of(it).is_some());

    // `max_by_key` returns the last maximum, so `rev` makes the first node win a tie.
    let usual = answered().rev().max_by_key(count_alike);
    let odd = answered().filter(|it| state_of(it) != usual.and_then(state_of));
    if let (Some(usual), Some(odd)) = (usual, odd.min_by_key(count_alike)) {
        return match find_difference(odd, usual, stable_for) {
            Ok(difference) => Digests::StatesDiffer(difference),
            Err(error) => Digests::NotCompared(format!("the states cannot be read: {error}")),
        };
    }

    // The printed states are equal, so some command must have failed.
    Digests::NotCompared(describe_failure(poll).unwrap_or_default())
}

/// Describes the first command that has failed.
fn describe_failure(poll: &Poll) -> Option<String> {
    let mut failures = poll.iter().filter_map(|(node, state)| {
        let how = state.as_ref().err()?;
        Some(format!("`digest` of {} {how}", node_name(*node)))
    });
    failures.next()
}

/// Finds the first line in which the states of two nodes differ.
fn find_difference(
    odd: &Replica,
    usual: &Replica,
    stable_for: Duration,
) -> io::Result<StateDifference> {
    let (mut odd_lines, mut usual_lines) = (lines_of(&odd.file)?, lines_of(&usual.file)?);
    let mut number = 0;
    let lines = loop {
        number += 1;
        let lines = [
            odd_lines.next().transpose()?,
            usual_lines.next().transpose()?,
        ];
        if lines[0] != lines[1] || lines[0].is_none() {
            break lines;
        }
    };

    let shorten = |line: Vec<u8>| format!("{:.LINE_LENGTH_MAX$}", String::from_utf8_lossy(&line));
    Ok(StateDifference {
        nodes: [odd.node, usual.node].map(node_name),
        files: [odd.file.clone(), usual.file.clone()],
        line: number,
        texts: lines.map(|line| line.map(shorten)),
        still_ms: stable_for.as_millis() as u64,
    })
}

/// Reads a file line by line as bytes, because a state may be larger than the memory, and need not
/// be UTF-8.
fn lines_of(file: &Path) -> io::Result<io::Split<BufReader<File>>> {
    Ok(BufReader::new(File::open(file)?).split(b'\n'))
}

fn hash_file(file: &Path) -> io::Result<u64> {
    let mut hasher = DefaultHasher::new();
    for line in lines_of(file)? {
        line?.hash(&mut hasher);
    }
    Ok(hasher.finish())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Compares three nodes, each of which prints its `state` at a time since the start. Also
    /// returns the whole seconds that the comparison took.
    async fn compare_states(state: fn(Node, Duration) -> Result<String, String>) -> (Digests, u64) {
        let folder = tempfile::tempdir().unwrap();
        let replicas = [1, 2, 3].map(|node| Replica {
            node,
            line: CommandLine {
                program: PathBuf::new(),
                arguments: Vec::new(),
                environment: BTreeMap::new(),
            },
            folder: PathBuf::new(),
            file: folder.path().join(node_name(node)),
        });

        let began = Instant::now();
        let print = |replica: &Replica| {
            std::fs::write(&replica.file, state(replica.node, began.elapsed())?).unwrap();
            Ok(hash_file(&replica.file).unwrap())
        };
        let take_poll = async |all: &[Replica]| all.iter().map(|it| (it.node, print(it))).collect();
        let digests = await_equal_states(&replicas, take_poll, Duration::from_secs(30)).await;
        (digests, began.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn a_replica_that_stays_different_is_named_with_its_first_wrong_line() {
        let (digests, seconds) = compare_states(|node, _| match node {
            1 => Ok("a=1\n".to_owned()),
            _ => Ok("a=1\nb=2\n".to_owned()),
        })
        .await;

        let Digests::StatesDiffer(difference) = digests else {
            panic!("{digests:?}");
        };
        assert_eq!(difference.nodes, ["n1", "n2"]);
        assert_eq!(difference.line, 2);
        assert_eq!(difference.texts, [None, Some("b=2".to_owned())]);
        assert!((30..32).contains(&seconds), "{seconds}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_replica_that_still_moves_has_more_time() {
        let (digests, _) = compare_states(|node, time| match node {
            1 => Ok((time.as_secs() / 25).to_string()),
            _ => Ok("3".to_owned()),
        })
        .await;
        assert_eq!(digests, Digests::Agree(3));
    }

    #[tokio::test(start_paused = true)]
    async fn states_that_never_stop_changing_are_not_compared() {
        let (digests, seconds) = compare_states(|node, time| Ok(format!("{node} {time:?}"))).await;

        let Digests::NotCompared(why) = digests else {
            panic!("{digests:?}");
        };
        assert!(why.contains("still differed and changed"), "{why}");
        assert!((120..122).contains(&seconds), "{seconds}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_command_may_fail_only_until_the_patience_is_over() {
        let began = Instant::now();
        let take_poll = async |_: &[Replica]| match began.elapsed().as_secs() {
            0..40 => Poll::from([(1, Ok(7)), (2, Err("exited with 3".to_owned()))]),
            _ => Poll::from([(1, Ok(7)), (2, Ok(8))]),
        };
        let patience = Duration::from_secs(30);

        let failure = await_success(&[], &take_poll, patience).await.unwrap_err();
        assert_eq!(failure, "`digest` of n2 exited with 3");
        assert_eq!(await_success(&[], &take_poll, patience).await, Ok(()));
    }
}
