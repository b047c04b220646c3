//! A connection that speaks PostgreSQL's protocol: a login, then statements as text.
//!
//! Source: postgresql.org/docs/current/protocol-message-formats.html.
//!
//! A library for it would take longer to compile than everything that asks here.

use std::io::{self, BufReader, Read, Write};
use std::net::TcpStream;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rand::TryRng;
use rand::rngs::SysRng;

use super::scram::ScramLogin;
use crate::shipped::{HostPort, OpError, connect, no_answer};

/// The version of the protocol that everybody speaks, 3.0.
const VERSION: i32 = 3 << 16;

const MESSAGE_BYTES_MAX: usize = 1 << 28;

/// A connection after its login.
pub struct PgConnection {
    stream: BufReader<TcpStream>,
    /// Whether an answer may still come that nobody waits for any more.
    is_lost: bool,
}

/// What a statement was answered with.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct QueryResult {
    /// The first column of each row.
    pub rows: Vec<Option<String>>,
    /// What was done, such as `UPDATE 1`.
    pub tag: String,
}

/// Why a statement has no answer.
#[derive(Debug, PartialEq, Eq)]
pub enum PgError {
    /// The server says so, by a SQLSTATE and in words.
    Refused(String, String),
    /// Nothing more is heard.
    Lost(String),
}

impl From<io::Error> for PgError {
    fn from(error: io::Error) -> PgError {
        PgError::Lost(no_answer(&error))
    }
}

impl PgConnection {
    /// Logs in.
    pub fn open(at: &HostPort, user: &str, password: &str, db: &str) -> Result<Self, OpError> {
        let stream = BufReader::new(connect(at)?);
        let mut connection = PgConnection {
            stream,
            is_lost: false,
        };
        let login = connection.log_in(user, password, db);
        login.map_err(|(PgError::Refused(_, why) | PgError::Lost(why))| {
            OpError::Failed(format!("no login: {why}"))
        })?;
        Ok(connection)
    }

    fn log_in(&mut self, user: &str, password: &str, database: &str) -> Result<(), PgError> {
        let data = [
            ["user", user],
            ["database", database],
            ["client_encoding", "UTF8"],
            ["application_name", "tribunal"],
        ];
        let words = data.iter().flatten().flat_map(|word| [word, "\0"]);
        let words = words.collect::<String>() + "\0";
        self.send(None, &[&VERSION.to_be_bytes(), words.as_bytes()].concat())?;
        let mut nonce = [0; 18];
        let filled = SysRng.try_fill_bytes(&mut nonce);
        filled.map_err(io::Error::other)?;
        let scram = ScramLogin::new("", password, &STANDARD.encode(nonce));
        let mut expected = None;
        loop {
            let (kind, body) = self.receive()?;
            let method = match (kind, body.split_first_chunk()) {
                (b'E', _) => return Err(parse_error(&body)),
                (b'Z', _) => return Ok(()),
                (b'R', Some((method, rest))) => (i32::from_be_bytes(*method), rest),
                _ => continue,
            };
            let strange = |what: &str| PgError::Lost(format!("the server {what}"));
            match method {
                (0, _) => {}
                (3, _) => self.send(Some(b'p'), &[password.as_bytes(), b"\0"].concat())?,
                (5, salt) => {
                    let known = md5::compute([password, user].concat());
                    let salted = [format!("{known:x}").as_bytes(), salt].concat();
                    let text = format!("md5{:x}\0", md5::compute(salted));
                    self.send(Some(b'p'), text.as_bytes())?;
                }
                (10, _) => {
                    let first = scram.message();
                    let length = (first.len() as i32).to_be_bytes();
                    let parts = [b"SCRAM-SHA-256\0", &length[..], first.as_bytes()];
                    self.send(Some(b'p'), &parts.concat())?;
                }
                (11, data) => {
                    let proof = scram.prove(&String::from_utf8_lossy(data));
                    let proof = proof.ok_or_else(|| strange("answered a different login"))?;
                    self.send(Some(b'p'), proof.message.as_bytes())?;
                    expected = Some(proof.answer);
                }
                (12, data) if expected.as_ref().is_some_and(|it| it.as_bytes() == data) => {}
                (12, _) => return Err(strange("did not prove that it knows the password")),
                (other, _) => {
                    let what = format!("asks for login method {other}, which is not supported");
                    return Err(strange(&what));
                }
            }
        }
    }

    /// Has one statement carried out.
    pub fn query(&mut self, statement: &str) -> Result<QueryResult, PgError> {
        if self.is_lost {
            return Err(PgError::Lost("no answer: the connection broke".to_owned()));
        }
        // Until the answer is there, whole.
        self.is_lost = true;
        self.send(Some(b'Q'), &[statement.as_bytes(), b"\0"].concat())?;
        let mut answer = QueryResult::default();
        let mut failure = None;
        loop {
            let (kind, body) = match self.receive() {
                Ok(message) => message,
                // The server's last word says more than the silence behind it.
                Err(lost) => return Err(failure.unwrap_or(lost)),
            };
            match kind {
                b'D' => answer.rows.push(first_column(&body)),
                b'C' => {
                    let tag = body.split(|byte| *byte == 0).next().unwrap_or_default();
                    answer.tag = String::from_utf8_lossy(tag).into_owned();
                }
                b'E' => failure = Some(parse_error(&body)),
                b'Z' => {
                    self.is_lost = false;
                    return failure.map_or(Ok(answer), Err);
                }
                _ => {}
            }
        }
    }

    /// Sends a message; the first of all has no kind.
    fn send(&mut self, kind: Option<u8>, body: &[u8]) -> io::Result<()> {
        let length = (body.len() as i32 + 4).to_be_bytes();
        let message = [kind.as_slice(), &length, body].concat();
        self.stream.get_mut().write_all(&message)
    }

    fn receive(&mut self) -> Result<(u8, Vec<u8>), PgError> {
        let mut head = [0; 5];
        self.stream.read_exact(&mut head)?;
        let [kind, length @ ..] = head;
        let length = (u32::from_be_bytes(length) as usize).checked_sub(4);
        let length = length.filter(|length| *length <= MESSAGE_BYTES_MAX);
        let length =
            length.ok_or_else(|| io::Error::other("it does not speak PostgreSQL's protocol"))?;
        let mut body = vec![0; length];
        self.stream.read_exact(&mut body)?;
        Ok((kind, body))
    }
}

/// Behind the number of columns, each has its length, which is below 0 where there is nothing.
fn first_column(row: &[u8]) -> Option<String> {
    let (length, rest) = row.get(2..)?.split_first_chunk()?;
    let length = usize::try_from(i32::from_be_bytes(*length)).ok()?;
    Some(String::from_utf8_lossy(rest.get(..length)?).into_owned())
}

/// An error has fields, each with a letter before it.
fn parse_error(body: &[u8]) -> PgError {
    let field = |letter| {
        let mut fields = body.split(|byte| *byte == 0);
        let found = fields.find_map(|field| field.strip_prefix(&[letter]));
        String::from_utf8_lossy(found.unwrap_or_default()).into_owned()
    };
    let (state, words) = (field(b'C'), field(b'M'));
    PgError::Refused(state.clone(), format!("{words} (SQLSTATE {state})"))
}
