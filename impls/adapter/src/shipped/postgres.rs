//! PostgreSQL, and whatever speaks its protocol: one table has a row for each key.
//!
//! A register's value is JSON. A list is its elements with a comma behind each, so that
//! one statement appends to it, whatever it holds.

use std::collections::BTreeMap;

use tribunal_histories::Value;

use super::speaks::Access;
use super::{Asked, At, Client, Failure, at};
use connection::{Answer, Connection, Wrong};

mod connection;
mod scram;

/// The port, the user and the database where nobody says.
const PORT: u16 = 5432;
const USUAL: &str = "postgres";

/// Somebody may be creating it as well, or may have, or nobody may here.
const CREATE: &str = "CREATE TABLE IF NOT EXISTS tribunal (key text PRIMARY KEY, value text)";

/// A client of one node, which keeps its connection until that breaks.
pub fn client(access: Access, address: &str) -> Client {
    let at = at(address, access.port.unwrap_or(PORT));
    let began = format!("BEGIN ISOLATION LEVEL {}", access.isolation.as_sql());
    let mut open: Option<Connection> = None;
    Box::new(move |asked| {
        let mut connection = match open.take() {
            Some(connection) => connection,
            None => log_in(&access, &at)?,
        };
        let done = transaction(&mut connection, &began, asked);
        let is_over = match &done {
            Ok(_) => true,
            // Who does not know what came of it does not know what comes next.
            Err(Failure::Unknown(_)) => false,
            Err(_) => connection.ask("ROLLBACK").is_ok(),
        };
        open = is_over.then_some(connection);
        done
    })
}

fn log_in(access: &Access, at: &At) -> Result<Connection, Failure> {
    let or_usual = |given: &Option<String>| given.clone().unwrap_or(USUAL.to_owned());
    let (user, database) = (or_usual(&access.user), or_usual(&access.database));
    let password = access.password("PGPASSWORD");
    let mut connection = Connection::open(at, &user, &password, &database)?;
    match connection.ask(CREATE) {
        Err(Wrong::Lost(why)) => Err(Failure::Never(why)),
        _ => Ok(connection),
    }
}

fn transaction(on: &mut Connection, began: &str, asked: &Asked) -> Result<Value, Failure> {
    ask(on, began)?;
    let value = perform(on, asked)?;
    match on.ask("COMMIT") {
        // What was refused before is not committed, and no error.
        Ok(Answer { done, .. }) if done == "ROLLBACK" => {
            Err(Failure::Never("it was rolled back".to_owned()))
        }
        Ok(_) => Ok(value),
        Err(Wrong::Refused(state, _)) if is_rolled_back(&state) => Err(Failure::No),
        Err(Wrong::Refused(_, why) | Wrong::Lost(why)) => Err(Failure::Unknown(why)),
    }
}

/// Has a statement carried out before the COMMIT, without which nothing lasts.
fn ask(on: &mut Connection, statement: &str) -> Result<Answer, Failure> {
    on.ask(statement).map_err(|wrong| match wrong {
        Wrong::Refused(state, _) if is_rolled_back(&state) => Failure::No,
        Wrong::Refused(_, why) | Wrong::Lost(why) => Failure::Never(why),
    })
}

/// Whether a transaction met another one, and lost: all of class 40, but for the state in
/// which a server does not know what came of it.
fn is_rolled_back(state: &str) -> bool {
    state.starts_with("40") && state != "40003"
}

/// Does what is asked, but for the COMMIT.
fn perform(on: &mut Connection, asked: &Asked) -> Result<Value, Failure> {
    let key = quoted(&asked.key);
    match (&*asked.f, &asked.value) {
        ("read", Value::Map(accounts)) => balances(on, accounts),
        ("read", _) => read(on, &key),
        ("write", value) => write(on, &key, value),
        ("cas", Value::List(pair)) if pair.len() == 2 => {
            let (old, new) = (quoted(&pair[0]), quoted(&pair[1]));
            let change = match pair[0] {
                Value::Null => {
                    format!("INSERT INTO tribunal VALUES ({key}, {new}) ON CONFLICT DO NOTHING")
                }
                _ => {
                    format!("UPDATE tribunal SET value = {new} WHERE key = {key} AND value = {old}")
                }
            };
            changed(on, &change)
        }
        ("txn", Value::List(micros)) => {
            let done = micros.iter().map(|asked| micro(on, asked));
            done.collect::<Result<_, _>>().map(Value::List)
        }
        ("scan", Value::List(micros)) => scan(on, micros),
        ("transfer", Value::Map(parts)) => transfer(on, parts),
        (f, value) => Err(Failure::Never(format!("{f} of {value} is not supported"))),
    }
}

/// One part of a transaction, with what it read.
fn micro(on: &mut Connection, asked: &Value) -> Result<Value, Failure> {
    let parts = match asked {
        Value::List(parts) => &parts[..],
        _ => &[],
    };
    match parts {
        [Value::Text(f), key, _] if f == "r" => {
            let seen = read(on, &quoted(key))?;
            Ok(Value::List(vec!["r".into(), key.clone(), seen]))
        }
        [Value::Text(f), key, value] if f == "w" => {
            write(on, &quoted(key), value).map(|_| asked.clone())
        }
        [Value::Text(f), key, value] if f == "append" => {
            let element = literal(&format!("{value},"));
            let whole = "tribunal.value || excluded.value";
            upsert(on, &quoted(key), &element, whole).map(|_| asked.clone())
        }
        _ => Err(Failure::Never(format!(
            "{asked} is not a step of a transaction"
        ))),
    }
}

/// A transaction whose reads are one search for rows by what they hold: that is its key, or
/// there is no such row.
fn scan(on: &mut Connection, micros: &[Value]) -> Result<Value, Failure> {
    let sought = |asked: &Value| match asked {
        Value::List(parts) if parts.first() == Some(&"r".into()) => parts.get(1).cloned(),
        _ => None,
    };
    let all: Vec<String> = micros
        .iter()
        .filter_map(sought)
        .map(|key| quoted(&key))
        .collect();
    let search = format!(
        "SELECT value FROM tribunal WHERE value IN ({})",
        all.join(", ")
    );
    let found = ask(on, &search)?.rows;
    let done = micros.iter().map(|asked| match sought(asked) {
        Some(key) => {
            let is_there = found.contains(&Some(key.to_string()));
            let seen = if is_there { key.clone() } else { Value::Null };
            Ok(Value::List(vec!["r".into(), key, seen]))
        }
        None => micro(on, asked),
    });
    done.collect::<Result<_, _>>().map(Value::List)
}

fn read(on: &mut Connection, key: &str) -> Result<Value, Failure> {
    let answer = ask(on, &format!("SELECT value FROM tribunal WHERE key = {key}"))?;
    match answer.rows.into_iter().next().flatten() {
        None => Ok(Value::Null),
        Some(text) => understood(&match text.strip_suffix(',') {
            Some(elements) => format!("[{elements}]"),
            None => text,
        }),
    }
}

fn write(on: &mut Connection, key: &str, value: &Value) -> Result<Value, Failure> {
    upsert(on, key, &quoted(value), "excluded.value")
}

fn upsert(on: &mut Connection, key: &str, first: &str, later: &str) -> Result<Value, Failure> {
    let insert = format!("INSERT INTO tribunal VALUES ({key}, {first})");
    changed(
        on,
        &format!("{insert} ON CONFLICT (key) DO UPDATE SET value = {later}"),
    )
}

/// Carries out what is to change one row; where it changes none, that is a no.
fn changed(on: &mut Connection, statement: &str) -> Result<Value, Failure> {
    match ask(on, statement)?.done.ends_with(" 0") {
        true => Err(Failure::No),
        false => Ok(Value::Null),
    }
}

/// What accounts hold at one moment: one statement sees one, at every level.
fn balances(on: &mut Connection, accounts: &BTreeMap<String, Value>) -> Result<Value, Failure> {
    let keys: Vec<String> = accounts.keys().map(|key| literal(key)).collect();
    let keys = keys.join(", ");
    let pair = format!("SELECT key || ' ' || value FROM tribunal WHERE key IN ({keys})");
    let rows = ask(on, &pair)?.rows.into_iter().flatten();
    let pairs = rows.filter_map(|row| {
        let (key, value) = row.split_once(' ')?;
        Some(understood(value).map(|value| (key.to_owned(), value)))
    });
    pairs.collect::<Result<_, _>>().map(Value::Map)
}

fn transfer(on: &mut Connection, parts: &BTreeMap<String, Value>) -> Result<Value, Failure> {
    let [from, to, amount] = ["from", "to", "amount"].map(|name| match parts.get(name) {
        Some(Value::Int(number)) => *number,
        _ => 0,
    });
    let holds = "CAST(value AS bigint)";
    for (key, more) in [(from, -amount), (to, amount)] {
        // Nobody is overdrawn.
        let new = format!("UPDATE tribunal SET value = CAST({holds} + {more} AS text)");
        changed(
            on,
            &format!("{new} WHERE key = '{key}' AND {holds} + {more} >= 0"),
        )?;
    }
    Ok(Value::Null)
}

fn understood(text: &str) -> Result<Value, Failure> {
    let value = serde_json::from_str(text);
    value.map_err(|_| Failure::Never("the stored value is not JSON".to_owned()))
}

fn quoted(value: &Value) -> String {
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

    /// A message: its kind, its length, what it says.
    fn say(stream: &mut TcpStream, kind: char, body: &str) {
        let length = (body.len() as u32 + 4).to_be_bytes();
        let message = [&[kind as u8], &length[..], body.as_bytes()].concat();
        stream.write_all(&message).unwrap();
    }

    fn hear(stream: &mut TcpStream) -> String {
        let mut length = [0; 4];
        stream.read_exact(&mut length).unwrap();
        let mut body = vec![0; u32::from_be_bytes(length) as usize - 4];
        stream.read_exact(&mut body).unwrap();
        String::from_utf8(body).unwrap()
    }

    /// Answers a connection that comes until a statement begins with `at`, which is
    /// answered with a SQLSTATE, with what was done, or not at all.
    fn serve(server: &TcpListener, at: &str, answer: &str) {
        let (mut stream, _) = server.accept().unwrap();
        hear(&mut stream);
        say(&mut stream, 'R', "\0\0\0\0");
        say(&mut stream, 'Z', "I");
        let mut kind = [0];
        while stream.read(&mut kind).unwrap() == 1 {
            let is_it = hear(&mut stream).starts_with(at);
            match answer {
                "" if is_it => return,
                state if is_it && state.len() == 5 => {
                    say(&mut stream, 'E', &format!("SERROR\0C{state}\0Mno\0\0"));
                }
                done if is_it => say(&mut stream, 'C', &format!("{done}\0")),
                _ => say(&mut stream, 'C', "INSERT 0 1\0"),
            }
            say(&mut stream, 'Z', "I");
        }
    }

    #[test]
    fn a_failure_is_certain_unless_a_commit_may_have_been() {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let node = server.local_addr().unwrap().to_string();
        let write = Asked {
            id: 1,
            f: "write".to_owned(),
            key: Value::Int(3),
            value: Value::Int(5),
        };
        for (at, answer, expected) in [
            ("COMMIT", "COMMIT", "Ok"),
            ("COMMIT", "ROLLBACK", "Never"),
            ("COMMIT", "40001", "No"),
            ("COMMIT", "40003", "Unknown"),
            ("COMMIT", "57P01", "Unknown"),
            ("COMMIT", "", "Unknown"),
            ("INSERT", "40P01", "No"),
            ("INSERT", "57P01", "Never"),
            ("INSERT", "", "Never"),
            ("INSERT", "INSERT 0 0", "No"),
        ] {
            std::thread::scope(|scope| {
                scope.spawn(|| serve(&server, at, answer));
                let done = client(Access::default(), &node)(&write);
                let came_of_it = match done {
                    Ok(_) => "Ok",
                    Err(Failure::Never(_)) => "Never",
                    Err(Failure::No) => "No",
                    Err(Failure::Unknown(_)) => "Unknown",
                };
                assert_eq!(came_of_it, expected, "{at}: {answer}");
            });
        }
    }

    #[test]
    fn texts_stay_within_their_quotes() {
        assert_eq!(quoted(&"it's".into()), r#"'"it''s"'"#);
    }
}
