//! Compares the bank's search for an order with brute force, and tries it on long histories.

use rustc_hash::FxHashSet;

use super::order::{BankKind, BankResult, Money, TimedOp, Transfer, find};

/// Random numbers that are the same in every run.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 32) % bound
    }
}

/// The parameters of a generated history.
struct Shape {
    clients: u64,
    accounts: u64,
    operations: usize,
    /// One transfer in this many ends as `info`, and takes effect half of the time.
    info_one_in: u64,
    /// True if there are periods without reads, in which no transfer has a known outcome.
    has_outages: bool,
    /// One read in this many returns the balances of some reads ago, or lacks a transfer.
    wrong_one_in: u64,
    /// The initial balance of each account. A transfer that would overdraw an account only reads.
    balance: Money,
}

/// Generates a history of clients that each run one operation at a time.
fn history(shape: &Shape, random: &mut Random) -> Vec<TimedOp> {
    let accounts = shape.accounts as usize;
    let mut balances = vec![shape.balance; accounts];
    let mut before = balances.clone();
    let mut done: Vec<TimedOp> = Vec::new();
    let mut open: Vec<Option<(usize, bool)>> = vec![None; shape.clients as usize];
    let mut now = 0;
    while done.len() < shape.operations || open.iter().any(Option::is_some) {
        now += 1;
        let is_out = shape.has_outages && now % 20_000 > 19_900;
        let client = random.below(shape.clients) as usize;
        let Some((place, took_effect)) = open[client] else {
            if done.len() < shape.operations {
                let from = random.below(shape.accounts) as u32;
                let to = (from + 1 + random.below(shape.accounts - 1) as u32) % accounts as u32;
                let amount = 1 + random.below(3) as Money;
                let does = match random.below(2) {
                    0 if !is_out => BankKind::Read(Vec::new()),
                    _ => BankKind::Transfer(Transfer { from, to, amount }),
                };
                open[client] = Some((done.len(), false));
                done.push(TimedOp {
                    invoked: now,
                    completed: None,
                    kind: does,
                });
            }
            continue;
        };
        let is_unlucky = shape.info_one_in > 0 && random.below(shape.info_one_in) == 0;
        let is_info = is_out || is_unlucky;
        let is_wrong = shape.wrong_one_in > 0 && random.below(shape.wrong_one_in) == 0;
        let operation = &mut done[place];
        if is_out && matches!(operation.kind, BankKind::Read(_)) {
            continue;
        }
        match &mut operation.kind {
            _ if took_effect => {
                operation.completed = Some(now);
                open[client] = None;
            }
            BankKind::Read(found) => {
                *found = if is_wrong {
                    before.clone()
                } else {
                    balances.clone()
                };
                before.clone_from(&balances);
                open[client] = Some((place, true));
            }
            BankKind::Transfer(transfer) => {
                if balances[transfer.from as usize] < transfer.amount {
                    operation.kind = BankKind::Read(balances.clone());
                    open[client] = Some((place, true));
                    continue;
                }
                let is_lost = if is_info {
                    random.below(2) == 0
                } else {
                    is_wrong
                };
                if !is_lost {
                    balances[transfer.from as usize] -= transfer.amount;
                    balances[transfer.to as usize] += transfer.amount;
                }
                open[client] = (!is_info).then_some((place, true));
            }
        }
    }
    done
}

/// Returns true if there is an order, by trying all.
fn brute_force(
    operations: &[TimedOp],
    placed: u32,
    balances: &[Money],
    may_overdraw: bool,
    seen: &mut FxHashSet<u32>,
) -> bool {
    let left = || (0..operations.len()).filter(|place| placed >> place & 1 == 0);
    let first = left().filter_map(|place| operations[place].completed).min();
    let Some(first) = first else { return true };
    seen.insert(placed)
        && left().any(|place| {
            let operation = &operations[place];
            let mut after = balances.to_vec();
            let is_possible = match &operation.kind {
                BankKind::Read(found) => found == balances,
                BankKind::Transfer(transfer) => {
                    after[transfer.from as usize] -= transfer.amount;
                    after[transfer.to as usize] += transfer.amount;
                    may_overdraw || after[transfer.from as usize] >= 0
                }
            };
            operation.invoked < first
                && is_possible
                && brute_force(operations, placed | 1 << place, &after, may_overdraw, seen)
        })
}

fn verdicts_agree_with_brute_force(part: u32) {
    let mut random = Random(0x9e37_79b9_7f4a_7c15);
    let (mut right, mut wrong) = (0, 0);
    let count = 200_000 / part;
    for _ in 0..count {
        let shape = Shape {
            clients: 2 + random.below(4),
            accounts: 2 + random.below(2),
            operations: 4 + random.below(9) as usize,
            info_one_in: random.below(4),
            has_outages: false,
            wrong_one_in: 2 + random.below(6),
            balance: random.below(12) as Money,
        };
        let may_overdraw = random.below(2) == 0;
        let operations = history(&shape, &mut random);
        let initial = vec![shape.balance; shape.accounts as usize];
        let seen = &mut FxHashSet::default();
        let expected = brute_force(&operations, 0, &initial, may_overdraw, seen);
        let found = find(&initial, &operations, may_overdraw, &mut |_| true);
        assert_eq!(
            found == BankResult::Order,
            expected,
            "{found:?}: {operations:#?}"
        );
        match expected {
            true => right += 1,
            false => wrong += 1,
        }
    }
    assert!(right > count / 5, "{right} of {count} are right");
    assert!(wrong > count / 8, "{wrong} of {count} are wrong");
}

swept! {
    verdicts_agree_with_brute_force: 1 in 80;
}

/// Changes a history so that it loses an acknowledged transfer in its middle.
fn losing(mut operations: Vec<TimedOp>) -> Vec<TimedOp> {
    let middle = operations.len() / 2;
    let is_lost = |operation: &TimedOp| {
        operation.completed.is_some() && matches!(operation.kind, BankKind::Transfer(_))
    };
    let lost = middle
        + operations[middle..]
            .iter()
            .position(is_lost)
            .expect("a transfer");
    let ended = operations[lost].completed;
    let BankKind::Transfer(transfer) = operations[lost].kind else {
        return operations;
    };
    for operation in &mut operations[lost..] {
        if let BankKind::Read(found) = &mut operation.kind
            && Some(operation.invoked) > ended
        {
            found[transfer.from as usize] += transfer.amount;
            found[transfer.to as usize] -= transfer.amount;
        }
    }
    operations
}

#[test]
fn long_histories_of_many_clients_are_decided() {
    let made = |info_one_in| {
        let shape = Shape {
            clients: 20,
            accounts: 8,
            operations: 5_000,
            info_one_in,
            has_outages: false,
            wrong_one_in: 0,
            balance: 10,
        };
        history(&shape, &mut Random(7))
    };
    for info_one_in in [0, 100] {
        for may_overdraw in [false, true] {
            let found = find(&[10; 8], &made(info_one_in), may_overdraw, &mut |_| true);
            assert_eq!(found, BankResult::Order, "one in {info_one_in}");
        }
    }
    match find(&[10; 8], &losing(made(0)), true, &mut |_| true) {
        BankResult::None(doubt) => assert!(doubt.missing.is_some()),
        other => panic!("{other:?}"),
    }
}

#[test]
fn untried_moves_count_towards_memory() {
    // A read that thousands of sets of the open transfers can explain.
    let operation = |invoked, completed, does| TimedOp {
        invoked,
        completed: Some(completed),
        kind: does,
    };
    let transfer = |amount| Transfer {
        from: 0,
        to: 1,
        amount,
    };
    let transfers =
        (1..=20).map(|at| operation(at, 100 + at, BankKind::Transfer(transfer(at as Money))));
    let read = operation(30, 31, BankKind::Read(vec![940, 60]));
    let operations: Vec<TimedOp> = transfers.chain([read]).collect();
    let mut most = 0;
    let found = find(&[1000, 0], &operations, true, &mut |bytes| {
        most = most.max(bytes);
        true
    });
    assert_eq!(found, BankResult::Order);
    assert!(most > 200_000, "{most}");
}
