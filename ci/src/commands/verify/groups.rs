//! Finds out which of the files that were passed to `verify` form one history, such as one file for
//! each client. A quick *survey* of each file gives each pair a `Kinship`, from the closest down:
//!
//! | kinship | the files | are checked |
//! |---|---|---|
//! | `Together` | have different clients that use the same keys at the same time | as one history |
//! | `Unclear` | overlap in time, but name no clients, or have the same clients | both ways |
//! | `InTurn` | follow each other | both ways |
//! | `Alike` | have the same clients and values, and each counts its times from its own start | one by one; both ways if one is not valid |
//! | `Apart` | have no key in common, or are runs of Jepsen with the same clients | one by one |
//!
//! *Both ways* means one by one, and then again as one history. The module `verdicts` compares the
//! results.
//!
//! The first 2,000 records of each file decide. If another file begins after these records, the
//! file is read to its end, to see whether the two overlap.

mod verdicts;

use std::path::{Path, PathBuf};

use tribunal_histories::formats::{Kinship, Log, RealOrder, Survey};

use super::reading::Reading;

/// The number of records that are surveyed in each file. It is enough to meet the file's clients
/// and busy keys, and takes a few milliseconds.
const FIRST_RECORDS: usize = 2_000;

/// Files that may belong together.
pub struct FileGroup {
    /// The files of each history that is checked by itself. A history has several files if they
    /// are `Together`.
    pub histories: Vec<Vec<PathBuf>>,
    /// All files of the group, in the order in which they are read together.
    joined: Vec<PathBuf>,
    /// The closest kinship between files of different histories, or `None` if the group has only
    /// one history. A closer kinship compares as greater.
    kinship: Option<Kinship>,
}

/// Sorts the files into groups, in the order of their first files. `are_together` is true for
/// `--files together`, false for `--files apart`, and `None` if the surveys are to decide.
/// `reading` has the user's options for parsing the files.
pub fn group(files: Vec<PathBuf>, are_together: Option<bool>, reading: &Reading) -> Vec<FileGroup> {
    let one_history = |files: Vec<PathBuf>| FileGroup {
        joined: files.clone(),
        histories: vec![files],
        kinship: None,
    };
    if files.len() < 2 {
        return vec![one_history(files)];
    }
    if are_together == Some(true) {
        let surveys = Vec::from_iter(files.iter().map(|it| survey(it, reading, FIRST_RECORDS)));
        let all = in_time_order(Vec::from_iter(0..files.len()), &surveys, reading);
        return vec![one_history(
            all.iter().map(|it| files[*it].clone()).collect(),
        )];
    }
    if are_together == Some(false) {
        return files
            .into_iter()
            .map(|file| one_history(vec![file]))
            .collect();
    }

    let surveys = survey_all(&files, reading);
    let kinship = |one: usize, other: usize| match (&surveys[one], &surveys[other]) {
        _ if files[one] == files[other] => Kinship::Apart,
        (Some(one), Some(other)) => one.kinship(other),
        _ => Kinship::Apart,
    };

    let all = Vec::from_iter(0..files.len());
    let mut groups = Vec::new();
    // Related files form a group. Within it, files that surely belong together form one history.
    for related in connect(all, |one, other| kinship(one, other) > Kinship::Apart) {
        let histories = connect(related, |one, other| {
            kinship(one, other) == Kinship::Together
        });
        let mut closest: Option<Kinship> = None;
        for (number, history) in histories.iter().enumerate() {
            for &earlier in histories[..number].iter().flatten() {
                closest = history
                    .iter()
                    .fold(closest, |it, file| it.max(Some(kinship(earlier, *file))));
            }
        }

        let paths = |numbers: &Vec<usize>| numbers.iter().map(|it| files[*it].clone()).collect();
        let ordered = |numbers: Vec<usize>| paths(&in_time_order(numbers, &surveys, reading));
        groups.push(FileGroup {
            joined: ordered(histories.concat()),
            histories: histories.into_iter().map(ordered).collect(),
            kinship: closest,
        });
    }
    groups
}

/// Sorts files, given as indices into `surveys`, by their earliest times if any two share a client.
/// A client can continue in another file only if that file is read later.
///
/// The given order stays if a file has no survey, or if the user has declared that the order of the
/// lines is the real one, whatever their times say.
fn in_time_order(
    mut files: Vec<usize>,
    surveys: &[Option<Survey>],
    reading: &Reading,
) -> Vec<usize> {
    let surveyed = Vec::from_iter(files.iter().flat_map(|it| &surveys[*it]));
    let shares_client_with_earlier = |index: usize| {
        let mut earlier = surveyed[..index].iter();
        earlier.any(|it| it.shares_client(surveyed[index]))
    };
    let may_reorder = surveyed.len() == files.len() && reading.order != Some(RealOrder::Lines);
    if may_reorder && (0..surveyed.len()).any(shares_client_with_earlier) {
        files.sort_by_key(|it| surveys[*it].as_ref().map(Survey::beginning));
    }
    files
}

/// Surveys each file. A file is read to its end only if another begins after its first records.
fn survey_all(files: &[PathBuf], reading: &Reading) -> Vec<Option<Survey>> {
    let quick_surveys = Vec::from_iter(files.iter().map(|it| survey(it, reading, FIRST_RECORDS)));
    let extend_if_needed = |(file, quick): (&PathBuf, &Option<Survey>)| {
        let quick = quick.as_ref()?;
        let mut others = quick_surveys.iter().flatten();
        match others.any(|other| quick.may_last_until(other)) {
            true => survey(file, reading, usize::MAX),
            false => Some(quick.clone()),
        }
    };
    files
        .iter()
        .zip(&quick_surveys)
        .map(extend_if_needed)
        .collect()
}

/// Surveys the first `records_max` records of a file. Returns `None` if it cannot be read.
fn survey(file: &Path, reading: &Reading, records_max: usize) -> Option<Survey> {
    // Skip pipes: opening one would consume its beginning.
    let options = file.is_file().then(|| reading.read_options(file))?;
    let log = Log::open(file, reading.from, &options).ok()?;
    log.survey(&options, records_max)
}

/// Returns the connected components of a graph, each sorted.
fn connect(mut left: Vec<usize>, are_linked: impl Fn(usize, usize) -> bool) -> Vec<Vec<usize>> {
    let mut components = Vec::new();
    while !left.is_empty() {
        let mut component = vec![left.remove(0)];
        let mut next = 0;
        while let Some(&member) = component.get(next) {
            component.extend(left.extract_if(.., |other| are_linked(member, *other)));
            next += 1;
        }
        component.sort_unstable();
        components.push(component);
    }
    components
}

impl FileGroup {
    pub fn files(&self) -> Vec<PathBuf> {
        self.joined.clone()
    }
}
