//! The built-in driver for Redis, and for any server that speaks its protocol. Each client belongs
//! to one node. Before each operation, it asks for the node's role, which decides where the
//! operation goes:
//!
//! | the node is | the operation |
//! |---|---|
//! | a master, or knows no roles | is sent to it |
//! | a Sentinel | is sent to the master that the Sentinel names |
//! | a replica in a Redis Cluster | is sent to it, and redirected to the owner of the key |
//! | any other replica | fails without being sent, because a replica may return stale data |
//!
//! An operation ends with `OpError::Failed` only if it certainly had no effect, and otherwise with
//! `OpError::Unknown`.
//!
//! Source: redis.io/docs/latest/develop/reference/protocol-spec,
//! …/sentinel-clients, and the cluster specification ("MOVED Redirection").

use std::collections::HashMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Instant;

use tribunal_histories::Value;

use super::protocols::Access;
use super::{
    DIAL_TIMEOUT, DriverOp, HostPort, OpError, OpHandler, connect, host_port, lock_token,
    parse_stored,
};

const PORT: u16 = 6379;

/// The maximum number of redirects for one operation. During a failover, nodes may point at each
/// other.
const REDIRECTS_MAX: usize = 3;

const ERROR_PREFIX: &str = "redis returned: ";

struct RedisClient {
    access: Access,
    node: HostPort,
    /// The value that identifies this client as the holder of a lock.
    token: String,
    /// The idle connections, by server. A connection is here only while it has no open command.
    idle: HashMap<HostPort, Connection>,
}

struct Connection {
    stream: TcpStream,
    /// The server's last role; empty if it knows no roles. The first word is the role. For a
    /// Sentinel, the names of the masters that it watches follow.
    role: Vec<String>,
    /// True if the server has refused `ROLE`, so that the role comes from `HELLO`.
    lacks_role_command: bool,
    /// True if the server is part of a Redis Cluster. Such a server checks for each key whether it
    /// is the key's master.
    is_in_cluster: bool,
}

/// A client of one node.
pub fn client(access: Access, address: &str) -> OpHandler {
    let mut client = RedisClient {
        node: host_port(address, access.port.unwrap_or(PORT)),
        access,
        token: lock_token(),
        idle: HashMap::new(),
    };
    Box::new(move |op| client.perform(op))
}

/// Returns whether a node believes that it is the leader.
pub fn is_leader(address: &str) -> bool {
    let opened = Connection::open(&Access::default(), &host_port(address, PORT));
    opened.is_ok_and(|it| it.role() == Some("master"))
}

impl RedisClient {
    /// Performs an operation at the leader, and follows redirects.
    fn perform(&mut self, op: &DriverOp) -> Result<Value, OpError> {
        let mut target = self.node.clone();
        for _ in 0..=REDIRECTS_MAX {
            let (at, mut server) = self.find_leader(target).map_err(|failure| match failure {
                // The operation has not been sent yet, so it has definitely failed. But a read
                // stays unknown. The harness takes a failed read as a sign of a healthy node that
                // declines reads, such as a standby, and that would excuse a node that hangs.
                OpError::Unknown(why) if op.f != "read" => OpError::Failed(why),
                other => other,
            })?;

            let result = execute(&mut server.stream, &self.token, op);
            // After an unknown outcome, a late response may still arrive, so the connection is
            // dropped.
            if !matches!(result, Err(OpError::Unknown(_))) {
                self.idle.insert(at.clone(), server);
            }
            match &result {
                Err(OpError::Failed(why)) if let Some(owner) = moved_to(why, &at) => target = owner,
                _ => {
                    // Record the host that performed the operation, which may not be `self.node`.
                    op.answered_by.get_or_init(|| at.0);
                    return result;
                }
            }
        }
        Err(OpError::Failed(
            "the nodes redirect to each other".to_owned(),
        ))
    }

    /// Returns a connection to this server or, if it is a Sentinel, to the server that it names as
    /// the leader.
    fn find_leader(&mut self, mut at: HostPort) -> Result<(HostPort, Connection), OpError> {
        let mut server = self.take_connection(&at)?;
        if server.role() == Some("sentinel") {
            let master_name = server.role.get(1).map_or("", String::as_str);
            let address = call(
                &mut server.stream,
                &["SENTINEL", "GET-MASTER-ADDR-BY-NAME", master_name],
            )?;
            self.idle.insert(at, server);

            let [Some(host), Some(port)] = &address[..] else {
                return Err(OpError::Failed("the Sentinel knows no leader".to_owned()));
            };
            at = (host.clone(), port.parse().unwrap_or(PORT));
            server = self.take_connection(&at)?;
        }

        // Check the role: a Sentinel may not know yet that the server has stopped leading, and a
        // replica would answer reads.
        if let Some(role) = server.role()
            && role != "master"
            && !server.is_in_cluster
        {
            let why = format!("{}:{} is not the leader: its role is {role}", at.0, at.1);
            self.idle.insert(at, server);
            return Err(OpError::Failed(why));
        }
        Ok((at, server))
    }

    /// Returns an idle or a new connection, with the server's current role. Asking for the role
    /// also detects a broken connection before a write is sent over it.
    fn take_connection(&mut self, at: &HostPort) -> Result<Connection, OpError> {
        if let Some(mut kept) = self.idle.remove(at) {
            let asked = Instant::now();
            match kept.update_role() {
                Ok(()) => return Ok(kept),
                // The failure took so long that no time is left for a new connection.
                Err(failure) if asked.elapsed() >= DIAL_TIMEOUT => return Err(failure),
                Err(_) => {}
            }
        }
        Connection::open(&self.access, at)
    }
}

impl Connection {
    fn open(access: &Access, at: &HostPort) -> Result<Connection, OpError> {
        let mut opened = Connection {
            stream: log_in(access, at)?,
            role: Vec::new(),
            lacks_role_command: false,
            is_in_cluster: false,
        };
        opened.update_role()?;
        Ok(opened)
    }

    fn role(&self) -> Option<&str> {
        self.role.first().map(String::as_str)
    }

    /// Asks the server for its current role.
    fn update_role(&mut self) -> Result<(), OpError> {
        if self.lacks_role_command {
            return self.update_role_by_hello();
        }
        self.role = match call(&mut self.stream, &["ROLE"]) {
            Ok(role) => role.into_iter().flatten().collect(),
            // `ROLE` is in the category `@dangerous`, which operators deny or rename.
            Err(OpError::Failed(why)) if is_unavailable(&why) => {
                self.lacks_role_command = true;
                return self.update_role_by_hello();
            }
            Err(failure) => return Err(failure),
        };

        // A replica in a cluster redirects by itself, so find out whether this replica is in one.
        if !matches!(self.role(), None | Some("master" | "sentinel")) && !self.is_in_cluster {
            self.is_in_cluster = match call(&mut self.stream, &["INFO", "cluster"]) {
                Ok(info) => info
                    .iter()
                    .flatten()
                    .any(|it| it.contains("cluster_enabled:1")),
                Err(OpError::Failed(_)) => false,
                Err(failure) => return Err(failure),
            };
        }
        Ok(())
    }

    /// Takes the role from the response to `HELLO`, which every user of Redis 6 or later may send.
    fn update_role_by_hello(&mut self) -> Result<(), OpError> {
        // The 2 keeps the version of the protocol. Before Redis 6.2, `HELLO` needs it.
        let hello = match call(&mut self.stream, &["HELLO", "2"]) {
            Ok(hello) => hello,
            // A server that offers neither command knows no roles.
            Err(OpError::Failed(why)) if is_unavailable(&why) => return Ok(()),
            Err(failure) => return Err(failure),
        };

        let mode = field_of(&hello, "mode");
        self.is_in_cluster = mode.as_deref() == Some("cluster");
        self.role = if mode.as_deref() == Some("sentinel") {
            let masters = call(&mut self.stream, &["SENTINEL", "MASTERS"])?;
            mode.into_iter().chain(field_of(&masters, "name")).collect()
        } else {
            Vec::from_iter(field_of(&hello, "role"))
        };
        Ok(())
    }
}

/// Returns whether an error says that the server lacks a command, or denies it to this user.
fn is_unavailable(error: &str) -> bool {
    error.contains("unknown command") || has_code(error, "NOPERM")
}

fn has_code(error: &str, code: &str) -> bool {
    let text = error.strip_prefix(ERROR_PREFIX);
    text.is_some_and(|text| text.split(' ').next() == Some(code))
}

/// Returns the first value with this name in a response that alternates names and values.
fn field_of(reply: &[Option<String>], name: &str) -> Option<String> {
    let (pairs, _) = reply.as_chunks();
    let [_, value] = pairs.iter().find(|[key, _]| key.as_deref() == Some(name))?;
    value.clone()
}

/// Parses the server in an error such as `MOVED 3999 10.0.0.2:6379`. An empty host means the host
/// that was `asked`.
fn moved_to(error: &str, asked: &HostPort) -> Option<HostPort> {
    let redirect = error.strip_prefix(ERROR_PREFIX)?.strip_prefix("MOVED ")?;
    let (_slot, place) = redirect.split_once(' ')?;
    let (host, port) = place.rsplit_once(':')?;
    let host = if host.is_empty() { &asked.0 } else { host };
    Some((host.to_owned(), port.parse().ok()?))
}

/// The Lua script that releases a lock, if the caller still holds it.
const RELEASE: &str =
    "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1]) or 0";

/// The key of the counter from which the operation `generate` takes unique ids.
const ID_COUNTER_KEY: &str = "tribunal-ids";

/// Translates an operation of a workload into Redis commands, and their response into its result.
fn execute(server: &mut TcpStream, token: &str, op: &DriverOp) -> Result<Value, OpError> {
    let (key, value) = (op.key.to_string(), op.value.to_string());
    match &*op.f {
        "enqueue" => call(server, &["LPUSH", &key, &value]).map(|_| Value::Null),
        "dequeue" => match call(server, &["RPOP", &key])?.into_iter().next() {
            Some(Some(text)) => Ok(parse_stored(text)),
            _ => Ok(Value::Null),
        },
        "add" => call(server, &["SADD", &key, &value]).map(|_| Value::Null),
        "read" => match call(server, &["GET", &key]) {
            // The key holds a set.
            Err(OpError::Failed(why)) if why.contains("WRONGTYPE") => {
                let members = call(server, &["SMEMBERS", &key])?;
                let elements = members.into_iter().flatten();
                Ok(Value::List(elements.map(parse_stored).collect()))
            }
            answer => match answer?.into_iter().next() {
                Some(Some(text)) => Ok(parse_stored(text)),
                _ => Ok(Value::Null),
            },
        },
        "increment" => call_number(server, &["INCR", &key]),
        "generate" => call_number(server, &["INCR", ID_COUNTER_KEY]),
        "acquire" => {
            let reply = call(server, &["SET", &key, token, "NX"])?;
            Ok(Value::Bool(matches!(reply[..], [Some(_)])))
        }
        "release" => {
            let freed = call_number(server, &["EVAL", RELEASE, "1", &key, token])?;
            Ok(Value::Bool(freed == Value::Int(1)))
        }
        // `RPUSH` returns the new length, so the message's offset is one less.
        "send" => match call_number(server, &["RPUSH", &key, &value])? {
            Value::Int(length) => Ok(Value::Int(length.saturating_sub(1))),
            other => Ok(other),
        },
        "poll" => {
            let Value::Int(from) = op.value else {
                return Err(OpError::Failed("a poll needs an offset".to_owned()));
            };
            let reply = call(server, &["LRANGE", &key, &value, "-1"])?;
            let texts = (from..).zip(reply.into_iter().flatten());
            let message =
                |(offset, text)| Value::List(vec![Value::Int(offset), parse_stored(text)]);
            Ok(Value::List(texts.map(message).collect()))
        }
        "write" => call(server, &["SET", &key, &value]).map(|_| Value::Null),
        f => Err(OpError::Failed(format!("{f} is not supported"))),
    }
}

/// Sends a command that returns a number. Any other response is passed on, so that the checker sees
/// it.
fn call_number(stream: &mut TcpStream, words: &[&str]) -> Result<Value, OpError> {
    let reply = call(stream, words)?;
    let text = reply.first().and_then(Option::as_deref);
    Ok(parse_stored(text.unwrap_or("no number")))
}

/// Connects to a server, and authenticates if there is a password.
fn log_in(access: &Access, at: &HostPort) -> Result<TcpStream, OpError> {
    let mut server = connect(at)?;
    let password = access.password("REDISCLI_AUTH");
    if password.is_empty() {
        return Ok(server);
    }

    let refusal = match authenticate(&mut server, access.user.as_deref(), &password) {
        Ok(()) => return Ok(server),
        Err(OpError::Failed(why)) => why,
        Err(failure) => return Err(failure),
    };

    // A Sentinel has its own users, and often none. It then refuses the login, but needs none.
    match call(&mut server, &["PING"]) {
        Ok(_) => Ok(server),
        Err(OpError::Failed(_)) => Err(OpError::Failed(format!("no login: {refusal}"))),
        Err(failure) => Err(failure),
    }
}

fn authenticate(server: &mut TcpStream, user: Option<&str>, password: &str) -> Result<(), OpError> {
    let reply = match call(server, &["AUTH", user.unwrap_or("default"), password]) {
        // Before Redis 6, there are no users.
        Err(OpError::Failed(why)) if why.contains("wrong number of arguments") => {
            call(server, &["AUTH", password])
        }
        reply => reply,
    };

    match reply {
        // This error repeats the arguments, so it would put the password into the history.
        Err(OpError::Failed(why)) if why.contains("unknown command") => {
            Err(OpError::Failed("the server has no command AUTH".to_owned()))
        }
        reply => reply.map(drop),
    }
}

/// Returns whether Redis returns this error before it does anything (see `createSharedObjects` in
/// its `server.c`, and the errors of a cluster). Other errors may come after an effect, such as
/// RedisRaft's `TIMEOUT not committed yet`.
fn is_definite(error: &str) -> bool {
    const CODES: &str = "WRONGTYPE NOSCRIPT LOADING BUSY BUSYKEY MASTERDOWN MISCONF READONLY NOAUTH \
        NOPERM WRONGPASS OOM EXECABORT NOREPLICAS MOVED ASK TRYAGAIN CROSSSLOT CLUSTERDOWN NOLEADER";
    const ERRORS: [&str; 8] = [
        "unknown command",
        "wrong number of arguments",
        "syntax error",
        "value is not",
        "max number of clients",
        "no password is set",
        "without any password",
        "invalid password",
    ];
    let code = error.split(' ').next().unwrap_or_default();
    CODES.split(' ').any(|known| known == code)
        || code == "ERR" && ERRORS.iter().any(|part| error.contains(part))
}

/// Sends a command, and returns the strings in its response. A nil is `None`.
fn call(stream: &mut TcpStream, words: &[&str]) -> Result<Vec<Option<String>>, OpError> {
    let unknown = |error: std::io::Error| OpError::Unknown(super::no_answer(&error));
    let mut command = format!("*{}\r\n", words.len());
    for word in words {
        command += &format!("${}\r\n{word}\r\n", word.len());
    }
    stream.write_all(command.as_bytes()).map_err(unknown)?;

    let mut answer = BufReader::new(stream);
    let mut all = Vec::new();
    // Nested arrays are flattened. `left` counts the elements that are still to be read.
    let mut left = 1;
    while left > 0 {
        left -= 1;
        let mut line = String::new();
        let size = answer.read_line(&mut line).map_err(unknown)?;
        // The first byte is the kind. At the end of the stream, there is none.
        let (kind, rest) = line.trim_end().split_at(size.min(1));
        let count = rest.parse::<i64>().unwrap_or_default();
        // `*` begins an array, `$` a string and `-` an error. A negative length means nil.
        match kind {
            "*" | "$" if count < 0 => all.push(None),
            "*" => left += count,
            "$" => {
                // The string is followed by CRLF.
                let mut text = vec![0; count as usize + 2];
                answer.read_exact(&mut text).map_err(unknown)?;
                text.truncate(count as usize);
                all.push(Some(String::from_utf8_lossy(&text).into_owned()));
            }
            "-" => {
                let why = format!("{ERROR_PREFIX}{rest}");
                if is_definite(rest) {
                    return Err(OpError::Failed(why));
                }
                return Err(OpError::Unknown(why));
            }
            "" => return Err(OpError::Unknown("no response: the connection ended".into())),
            _ => all.push(Some(rest.to_owned())),
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    const UNKNOWN: &str = "-ERR unknown command\r\n";

    /// Serves one connection after the other, each with its list of responses.
    fn serve(server: TcpListener, connections: Vec<Vec<&'static str>>) {
        std::thread::spawn(move || {
            for answers in connections {
                let (mut stream, _) = server.accept().unwrap();
                let mut lines = BufReader::new(stream.try_clone().unwrap()).lines();
                for answer in answers {
                    let words = lines.next().unwrap().unwrap();
                    let words: usize = words.strip_prefix('*').unwrap().parse().unwrap();
                    // Each word of a command follows a line with its length.
                    assert_eq!(lines.by_ref().take(2 * words).count(), 2 * words);
                    stream.write_all(answer.as_bytes()).unwrap();
                }
            }
        });
    }

    /// Performs a read with a password, at a server that gives these responses.
    fn read_with_login(answers: &[&'static str]) -> Result<Value, String> {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let node = server.local_addr().unwrap().to_string();
        serve(server, vec![answers.to_vec()]);

        let access = Access {
            user: Some("app".to_owned()),
            password: Some("sesame".to_owned()),
            ..Access::default()
        };
        let read = DriverOp {
            f: "read".to_owned(),
            ..DriverOp::default()
        };
        client(access, &node)(&read).map_err(|error| format!("{error:?}"))
    }

    #[test]
    fn a_refused_login_counts_only_if_the_server_needs_one() {
        const WRONG: &str = "-WRONGPASS invalid username-password pair\r\n";
        const CLOSED: &str = "-NOAUTH Authentication required\r\n";
        const OLD: &str = "-ERR wrong number of arguments for 'auth' command\r\n";
        const REPEATED: &str = "-ERR unknown command 'AUTH', with args: 'app' 'sesame'\r\n";

        let open = read_with_login(&[WRONG, "+PONG\r\n", "+master\r\n", ":5\r\n"]);
        assert_eq!(open, Ok(Value::Int(5)));

        for (answers, expected) in [
            (&[WRONG, CLOSED][..], "WRONGPASS"),
            (
                &[OLD, "-ERR invalid password\r\n", CLOSED],
                "invalid password",
            ),
            (&[REPEATED, CLOSED], "no command AUTH"),
        ] {
            let error = read_with_login(answers).unwrap_err();
            assert!(error.starts_with("Failed(\"no login: "), "{error}");
            assert!(
                error.contains(expected) && !error.contains("sesame"),
                "{error}"
            );
        }
    }

    #[test]
    fn a_user_who_may_not_ask_for_the_role_learns_it_from_hello() {
        const DENIED: &str = "-NOPERM this user has no permissions to run the 'role' command\r\n";
        let hello = |mode: &str, role: &str| {
            &*format!("*6\r\n+mode\r\n+{mode}\r\n+role\r\n+{role}\r\n+modules\r\n*0\r\n").leak()
        };

        for refusal in [DENIED, UNKNOWN] {
            let read = |hello| read_with_login(&["+OK\r\n", refusal, hello, ":5\r\n"]);
            assert_eq!(read(hello("standalone", "master")), Ok(Value::Int(5)));
            assert_eq!(read(hello("cluster", "replica")), Ok(Value::Int(5)));

            let at_replica = read_with_login(&["+OK\r\n", refusal, hello("standalone", "replica")]);
            assert!(at_replica.unwrap_err().contains("not the leader"));
        }
    }

    #[test]
    fn an_error_that_may_come_later_leaves_a_doubt() {
        for (error, is_before_effect) in [
            (
                "READONLY You can't write against a read only replica.",
                true,
            ),
            ("ERR unknown command 'ROLE'", true),
            ("TIMEOUT not committed yet", false),
            ("ERR proposal dropped", false),
        ] {
            assert_eq!(is_definite(error), is_before_effect, "{error}");
        }
    }

    #[test]
    fn a_former_leader_gets_no_operation() {
        const ROLE: &str = "*2\r\n$8\r\nsentinel\r\n*1\r\n$4\r\nmain\r\n";
        const COPY: &str = "*5\r\n$5\r\nslave\r\n$1\r\nx\r\n:6379\r\n$4\r\nsync\r\n:-1\r\n";
        const LEADER: &str = "*3\r\n$6\r\nmaster\r\n:9\r\n*2\r\n\
            *3\r\n$1\r\nx\r\n$4\r\n6379\r\n$1\r\n9\r\n*3\r\n$1\r\ny\r\n$4\r\n6379\r\n$1\r\n9\r\n";
        const FIVE: &str = "$1\r\n5\r\n";
        // The last client uses the default port, so this needs an address where that is free.
        let bind = |host| TcpListener::bind((format!("127.203.79.{host}"), PORT)).ok();
        let server = (1..255).find_map(bind).unwrap();
        let node = server.local_addr().unwrap().ip().to_string();
        let known = &*format!("*2\r\n${}\r\n{node}\r\n$4\r\n6379\r\n", node.len()).leak();
        let sentinel = TcpListener::bind("127.0.0.1:0").unwrap();
        let sentinel_address = sentinel.local_addr().unwrap().to_string();
        serve(sentinel, vec![vec![ROLE, known, ROLE, known]]);
        serve(
            server,
            vec![
                vec![COPY, "+cluster_enabled:0\r\n", LEADER, FIVE],
                vec![UNKNOWN, UNKNOWN, FIVE],
            ],
        );
        let read = DriverOp {
            id: 1,
            f: "read".to_owned(),
            key: Value::Int(3),
            ..DriverOp::default()
        };
        let mut behind = client(Access::default(), &sentinel_address);
        let refused = behind(&read).unwrap_err();
        assert!(matches!(refused, OpError::Failed(why) if why.contains("not the leader")));
        assert_eq!(behind(&read).unwrap(), Value::Int(5));
        assert_eq!(
            client(Access::default(), &node)(&read).unwrap(),
            Value::Int(5)
        );
    }

    #[test]
    fn a_replica_of_a_cluster_redirects_and_a_broken_connection_is_replaced() {
        let [replica, owner] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let mut perform = client(
            Access::default(),
            &replica.local_addr().unwrap().to_string(),
        );
        let moved = &*format!("-MOVED 7 {}\r\n", owner.local_addr().unwrap()).leak();
        serve(
            replica,
            vec![vec![
                "+slave\r\n",
                "+cluster_enabled:1\r\n",
                moved,
                "+slave\r\n",
                moved,
            ]],
        );
        serve(owner, vec![vec!["+master\r\n", "+OK\r\n"]; 2]);

        for _ in 0..2 {
            let write = DriverOp {
                f: "write".to_owned(),
                ..DriverOp::default()
            };
            assert_eq!(perform(&write).unwrap(), Value::Null);
            assert_eq!(write.answered_by.get().unwrap(), "127.0.0.1");
        }
    }
}
