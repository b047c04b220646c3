//! The built-in driver for PostgreSQL, and for any server that speaks its protocol. One table has a
//! row for each key.
//!
//! A register's value is stored as JSON. A list is stored as its elements with a comma after each,
//! so that a single statement can append to any list.
//!
//! An operation has three kinds of error. `OpError::Refused` is a working system's answer "no".
//! `OpError::Failed` is any other error after which the operation never takes effect. After
//! `OpError::Unknown`, it may take effect. `PgError::Refused` is unrelated: it is any error
//! response of the server.

use std::collections::BTreeMap;

use tribunal_histories::Value;

use super::protocols::Access;
use super::{DriverOp, HostPort, OpError, OpHandler, host_port, parse_stored};
use connection::{PgConnection, PgError, QueryResult};

mod connection;
mod login;

/// The default port. `DEFAULT_NAME` is the default user and the default database.
const PORT: u16 = 5432;
const DEFAULT_NAME: &str = "postgres";

/// The text of an `OpError::Failed` for a transaction that lost a conflict. `client` recognises the
/// error by this text.
const CONFLICT: &str = "it had a conflict with another transaction";

/// The statement that creates the table after each login. The server may refuse it harmlessly:
/// another client may be creating the table too, or this node may not allow it.
const CREATE_TABLE: &str = "CREATE TABLE IF NOT EXISTS tribunal (key text PRIMARY KEY, value text)";

/// Creates a client of one node, which keeps its connection until the connection breaks.
pub fn client(access: Access, address: &str) -> OpHandler {
    let at = host_port(address, access.port.unwrap_or(PORT));
    let mut open: Option<PgConnection> = None;
    Box::new(move |op| {
        let mut connection = match open.take() {
            Some(connection) => connection,
            None => log_in(&access, &at)?,
        };
        let done = transaction(&mut connection, &access, op);

        // Keep the connection only if its transaction has certainly ended.
        let has_transaction_ended = match &done {
            Ok(_) | Err(OpError::Refused) => true,
            // After an unknown outcome, the state of the connection is unknown too.
            Err(OpError::Unknown(_)) => false,
            Err(OpError::Failed(_)) => connection.query("ROLLBACK").is_ok(),
        };
        open = has_transaction_ended.then_some(connection);

        match done {
            // A healthy server aborts conflicting transactions, so a conflict counts as a refusal.
            // The exception is a cas. A refused cas means that the key held another value, which a
            // conflict does not show.
            Err(OpError::Failed(why)) if why == CONFLICT && op.f != "cas" => Err(OpError::Refused),
            done => done,
        }
    })
}

fn log_in(access: &Access, at: &HostPort) -> Result<PgConnection, OpError> {
    let or_default = |given: &Option<String>| given.clone().unwrap_or(DEFAULT_NAME.to_owned());
    let (user, database) = (or_default(&access.user), or_default(&access.database));
    let password = access.password("PGPASSWORD");
    let mut connection = PgConnection::open(at, &user, &password, &database)?;
    match connection.query(CREATE_TABLE) {
        Err(PgError::Lost(why)) => Err(OpError::Failed(why)),
        _ => Ok(connection),
    }
}

/// Performs one operation in a transaction of its own.
fn transaction(
    connection: &mut PgConnection,
    access: &Access,
    op: &DriverOp,
) -> Result<Value, OpError> {
    let level = access.isolation.as_sql();
    execute(connection, &format!("BEGIN ISOLATION LEVEL {level}"))?;

    match perform(connection, op) {
        Ok(value) => commit(connection, access).map(|()| value),
        // A refusal says what the transaction has read. A deposed primary still executes statements
        // on its old data, so a refusal counts only once it has committed, like any read.
        Err(OpError::Refused) => Err(match commit(connection, access) {
            Ok(()) => OpError::Refused,
            // The transaction has changed nothing, so the outcome of its commit does not matter.
            Err(OpError::Unknown(why)) => OpError::Failed(why),
            Err(failure) => failure,
        }),
        Err(failure) => Err(failure),
    }
}

/// Sends the manifest's `before-commit`, and then `COMMIT`.
fn commit(connection: &mut PgConnection, access: &Access) -> Result<(), OpError> {
    if let Some(statement) = &access.before_commit {
        execute(connection, statement)?;
    }

    match connection.query("COMMIT") {
        // If an earlier statement was refused, `COMMIT` rolls back without an error.
        Ok(QueryResult { tag, .. }) if tag == "ROLLBACK" => {
            Err(OpError::Failed("it was rolled back".to_owned()))
        }
        // If the wait for a synchronous standby is cancelled, the commit succeeds with a warning
        // (syncrep.c in PostgreSQL). It is then only local, and a failover may lose it.
        Ok(QueryResult {
            warning: Some(why), ..
        }) => Err(OpError::Unknown(format!("committed with a warning: {why}"))),
        Ok(_) => Ok(()),
        Err(PgError::Refused(state, _)) if is_rolled_back(&state) => Err(conflict()),
        Err(PgError::Refused(_, why) | PgError::Lost(why)) => Err(OpError::Unknown(why)),
    }
}

fn conflict() -> OpError {
    OpError::Failed(CONFLICT.to_owned())
}

/// Executes a statement before the `COMMIT`. Any error is a definite failure, because nothing takes
/// effect without the `COMMIT`.
fn execute(connection: &mut PgConnection, statement: &str) -> Result<QueryResult, OpError> {
    connection.query(statement).map_err(|error| match error {
        PgError::Refused(state, _) if is_rolled_back(&state) => conflict(),
        PgError::Refused(_, why) | PgError::Lost(why) => OpError::Failed(why),
    })
}

/// Returns whether a SQLSTATE means that the transaction lost a conflict. That is all of class 40
/// except 40003, with which the server says that the outcome is unknown.
fn is_rolled_back(state: &str) -> bool {
    state.starts_with("40") && state != "40003"
}

/// Executes the statements of an operation, without the `COMMIT`. The error is `OpError::Refused`
/// only if they have changed nothing.
fn perform(connection: &mut PgConnection, op: &DriverOp) -> Result<Value, OpError> {
    let key = json_literal(&op.key);
    match (&*op.f, &op.value) {
        ("read", Value::Map(accounts)) => balances(connection, accounts),
        ("read", _) => read(connection, &key),
        ("write", value) => write(connection, &key, value),
        ("cas", Value::List(pair)) if pair.len() == 2 => {
            let (old, new) = (json_literal(&pair[0]), json_literal(&pair[1]));
            let change = match pair[0] {
                Value::Null => {
                    format!("INSERT INTO tribunal VALUES ({key}, {new}) ON CONFLICT DO NOTHING")
                }
                _ => {
                    format!("UPDATE tribunal SET value = {new} WHERE key = {key} AND value = {old}")
                }
            };
            change_row_or_refuse(connection, &change)
        }
        ("txn", Value::List(micros)) => {
            let done = micros.iter().map(|op| micro_op(connection, op));
            done.collect::<Result<_, _>>().map(Value::List)
        }
        ("scan", Value::List(micros)) => scan(connection, micros),
        ("transfer", Value::Map(parts)) => transfer(connection, parts),
        (f, value) => Err(OpError::Failed(format!("{f} of {value} is not supported"))),
    }
}

/// Executes one micro-operation of a transaction, and returns it with the value that it read.
fn micro_op(connection: &mut PgConnection, op: &Value) -> Result<Value, OpError> {
    let parts = match op {
        Value::List(parts) => &parts[..],
        _ => &[],
    };
    match parts {
        [Value::Text(f), key, _] if f == "r" => {
            let seen = read(connection, &json_literal(key))?;
            Ok(Value::List(vec!["r".into(), key.clone(), seen]))
        }
        [Value::Text(f), key, value] if f == "w" => {
            write(connection, &json_literal(key), value).map(|_| op.clone())
        }
        [Value::Text(f), key, value] if f == "append" => {
            let element = literal(&format!("{value},"));
            // `excluded.value` is the value that the upsert tried to insert.
            let whole = "tribunal.value || excluded.value";
            upsert(connection, &json_literal(key), &element, whole).map(|_| op.clone())
        }
        _ => Err(OpError::Failed(format!(
            "{op} is not a step of a transaction"
        ))),
    }
}

/// Performs a transaction whose reads are a single search for rows by their value. In this
/// workload, a row either holds its own key as its value, or does not exist.
fn scan(connection: &mut PgConnection, micros: &[Value]) -> Result<Value, OpError> {
    let sought = |op: &Value| match op {
        Value::List(parts) if parts.first() == Some(&"r".into()) => parts.get(1).cloned(),
        _ => None,
    };
    let keys = micros.iter().filter_map(sought);
    let all: Vec<String> = keys.map(|key| json_literal(&key)).collect();
    let all = all.join(", ");
    let search = format!("SELECT value FROM tribunal WHERE value IN ({all})");
    let found = execute(connection, &search)?.rows;
    let done = micros.iter().map(|op| match sought(op) {
        Some(key) => {
            let is_there = found.contains(&Some(key.to_string()));
            let seen = if is_there { key.clone() } else { Value::Null };
            Ok(Value::List(vec!["r".into(), key, seen]))
        }
        None => micro_op(connection, op),
    });
    done.collect::<Result<_, _>>().map(Value::List)
}

fn read(connection: &mut PgConnection, key: &str) -> Result<Value, OpError> {
    let answer = execute(
        connection,
        &format!("SELECT value FROM tribunal WHERE key = {key}"),
    )?;
    match answer.rows.into_iter().next().flatten() {
        None => Ok(Value::Null),
        // A trailing comma marks a list.
        Some(text) => Ok(parse_stored(match text.strip_suffix(',') {
            Some(elements) => format!("[{elements}]"),
            None => text,
        })),
    }
}

fn write(connection: &mut PgConnection, key: &str, value: &Value) -> Result<Value, OpError> {
    upsert(connection, key, &json_literal(value), "excluded.value")
}

/// Inserts the value `first`, or sets the value to the expression `later` if the key exists.
fn upsert(
    connection: &mut PgConnection,
    key: &str,
    first: &str,
    later: &str,
) -> Result<Value, OpError> {
    let insert = format!("INSERT INTO tribunal VALUES ({key}, {first})");
    let upsert = format!("{insert} ON CONFLICT (key) DO UPDATE SET value = {later}");
    change_row(connection, &upsert)
}

/// Executes a statement that changes one row if its condition holds. Otherwise the operation is
/// refused, so no change may come before this statement.
fn change_row_or_refuse(connection: &mut PgConnection, statement: &str) -> Result<Value, OpError> {
    // The tag ends with the number of changed rows, as in `UPDATE 0`.
    if execute(connection, statement)?.tag.ends_with(" 0") {
        return Err(OpError::Refused);
    }
    Ok(Value::Null)
}

/// Executes a statement that must change one row. Otherwise the operation fails, which rolls its
/// earlier changes back.
fn change_row(connection: &mut PgConnection, statement: &str) -> Result<Value, OpError> {
    match change_row_or_refuse(connection, statement) {
        Err(OpError::Refused) => Err(OpError::Failed("a write changed no row".to_owned())),
        done => done,
    }
}

/// Reads the balances of several accounts at one instant. A single statement sees one snapshot at
/// every isolation level.
fn balances(
    connection: &mut PgConnection,
    accounts: &BTreeMap<String, Value>,
) -> Result<Value, OpError> {
    let keys: Vec<String> = accounts.keys().map(|key| literal(key)).collect();
    let keys = keys.join(", ");
    // A result keeps only the first column, so key and value are joined into one.
    let pair = format!("SELECT key || ' ' || value FROM tribunal WHERE key IN ({keys})");
    let rows = execute(connection, &pair)?.rows.into_iter().flatten();
    let pairs = rows.filter_map(|row| {
        let (key, value) = row.split_once(' ')?;
        Some((key.to_owned(), parse_stored(value)))
    });
    Ok(Value::Map(pairs.collect()))
}

fn transfer(
    connection: &mut PgConnection,
    parts: &BTreeMap<String, Value>,
) -> Result<Value, OpError> {
    let [from, to, amount] = ["from", "to", "amount"].map(|name| match parts.get(name) {
        Some(Value::Int(number)) => *number,
        _ => 0,
    });
    change_row_or_refuse(connection, &balance_update(from, -amount))?;
    change_row(connection, &balance_update(to, amount))
}

/// Returns the statement that changes the balance of an account, unless that would overdraw it.
fn balance_update(key: i64, change: i64) -> String {
    let new = format!("CAST(value AS bigint) + {change}");
    format!("UPDATE tribunal SET value = CAST({new} AS text) WHERE key = '{key}' AND {new} >= 0")
}

/// A value's JSON as an SQL string literal.
fn json_literal(value: &Value) -> String {
    literal(&value.to_string())
}

fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};

    use super::*;

    /// Sends one message of the protocol: its kind, its length and its body.
    pub(super) fn say(stream: &mut TcpStream, kind: char, body: &str) {
        let length = (body.len() as u32 + 4).to_be_bytes();
        let message = [&[kind as u8], &length[..], body.as_bytes()].concat();
        stream.write_all(&message).unwrap();
    }

    pub(super) fn hear(stream: &mut TcpStream) -> String {
        let mut length = [0; 4];
        stream.read_exact(&mut length).unwrap();
        let mut body = vec![0; u32::from_be_bytes(length) as usize - 4];
        stream.read_exact(&mut body).unwrap();
        String::from_utf8(body).unwrap()
    }

    /// Accepts a connection, and returns its statements. One that begins with the first text of a
    /// pair in `answers` gets the second: a SQLSTATE, a warning, a command tag, or no response.
    fn serve(server: &TcpListener, answers: &[(&str, &str)]) -> Vec<String> {
        let (mut stream, _) = server.accept().unwrap();
        stream.set_nodelay(true).unwrap();
        hear(&mut stream);
        say(&mut stream, 'R', "\0\0\0\0");
        say(&mut stream, 'Z', "I");

        let mut statements = Vec::new();
        let mut kind = [0];
        while stream.read(&mut kind).unwrap() == 1 {
            let statement = hear(&mut stream);
            let found = answers.iter().find(|(at, _)| statement.starts_with(at));
            statements.push(statement);
            match found.map_or("INSERT 0 1", |(_, answer)| answer) {
                "" => break,
                state if state.len() == 5 => {
                    say(&mut stream, 'E', &format!("SERROR\0C{state}\0Mno\0\0"));
                }
                "WARNING" => {
                    say(&mut stream, 'N', "SWARNING\0C01000\0Monly locally\0\0");
                    say(&mut stream, 'C', "COMMIT\0");
                }
                done => say(&mut stream, 'C', &format!("{done}\0")),
            }
            say(&mut stream, 'Z', "I");
        }
        statements
    }

    /// Performs an operation at a server with these `answers`, as `serve` takes them. Returns the
    /// kind of its outcome, and whether it sent `COMMIT`.
    fn outcome_of(f: &str, value: &str, answers: &[(&str, &str)]) -> (&'static str, bool) {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let node = server.local_addr().unwrap().to_string();
        let access = Access {
            before_commit: Some("SELECT last()".to_owned()),
            ..Access::default()
        };
        let op = DriverOp {
            f: f.to_owned(),
            value: parse_stored(value),
            ..DriverOp::default()
        };

        std::thread::scope(|scope| {
            let serving = scope.spawn(|| serve(&server, answers));
            let outcome = match client(access, &node)(&op) {
                Ok(_) => "Ok",
                Err(OpError::Failed(_)) => "Failed",
                Err(OpError::Refused) => "Refused",
                Err(OpError::Unknown(_)) => "Unknown",
            };
            let statements = serving.join().unwrap();
            (
                outcome,
                statements.iter().any(|it| it.starts_with("COMMIT")),
            )
        })
    }

    #[test]
    fn a_failure_is_certain_unless_a_commit_may_have_been() {
        for (at, answer, expected) in [
            ("COMMIT", "COMMIT", "Ok"),
            ("COMMIT", "ROLLBACK", "Failed"),
            ("COMMIT", "WARNING", "Unknown"),
            ("COMMIT", "40001", "Refused"),
            ("COMMIT", "40003", "Unknown"),
            ("COMMIT", "57P01", "Unknown"),
            ("COMMIT", "", "Unknown"),
            ("INSERT", "40P01", "Refused"),
            ("INSERT", "57P01", "Failed"),
            ("INSERT", "", "Failed"),
            ("INSERT", "INSERT 0 0", "Failed"),
            ("SELECT last", "", "Failed"),
        ] {
            let (outcome, _) = outcome_of("write", "5", &[(at, answer)]);
            assert_eq!(outcome, expected, "{at}: {answer}");
        }
    }

    #[test]
    fn a_conflict_does_not_claim_that_a_cas_found_another_value() {
        let (outcome, _) = outcome_of("cas", "[4,5]", &[("UPDATE", "40001")]);
        assert_eq!(outcome, "Failed");
    }

    const TRANSFER: &str = r#"{"from":1,"to":2,"amount":3}"#;

    #[test]
    fn a_refusal_counts_only_once_it_has_committed() {
        let no_row = [("UPDATE", "UPDATE 0"), ("INSERT", "INSERT 0 0")];
        for (f, value) in [
            ("cas", "[4,5]"),
            ("cas", "[null,5]"),
            ("transfer", TRANSFER),
        ] {
            for (later, expected) in [
                (("COMMIT", "COMMIT"), "Refused"),
                (("SELECT last", "57014"), "Failed"),
                (("COMMIT", "57014"), "Failed"),
                (("COMMIT", "WARNING"), "Failed"),
                (("COMMIT", ""), "Failed"),
            ] {
                let (outcome, _) = outcome_of(f, value, &[no_row[0], no_row[1], later]);
                assert_eq!(outcome, expected, "{f} {value}: {later:?}");
            }
        }
    }

    #[test]
    fn half_a_transfer_is_never_committed() {
        let credit = balance_update(2, 3);
        let outcome = outcome_of("transfer", TRANSFER, &[(&credit, "UPDATE 0")]);
        assert_eq!(outcome, ("Failed", false));
    }

    #[test]
    fn texts_stay_within_their_quotes() {
        assert_eq!(json_literal(&"it's".into()), r#"'"it''s"'"#);
    }

    mod sweeps {
        use super::*;

        #[test]
        #[ignore = "a sweep: run by .ci/run all"]
        fn a_login_at_a_hung_server_fails_as_a_timeout() {
            // The kernel accepts the connection, and nobody reads from it.
            let server = TcpListener::bind("127.0.0.1:0").unwrap();
            let node = server.local_addr().unwrap().to_string();

            let done = client(Access::default(), &node)(&DriverOp::default());
            let Err(OpError::Failed(why)) = done else {
                panic!("{done:?}");
            };
            assert!(crate::Completion::Fail(why.clone()).is_timeout(), "{why}");
        }
    }
}
