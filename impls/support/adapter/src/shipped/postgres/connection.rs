//! A connection that speaks PostgreSQL's protocol: a login, then statements as text.
//!
//! Source: postgresql.org/docs/current/protocol-message-formats.html.

use std::io::{self, BufReader, Read, Write};
use std::net::TcpStream;

use bytes::BytesMut;
use fallible_iterator::FallibleIterator;
use postgres_protocol::message::backend::{
    self, DataRowBody, ErrorFields, ErrorResponseBody, Header, Message,
};
use postgres_protocol::message::frontend;

use super::login::Login;
use crate::shipped::{HostPort, OpError, connect, no_answer};

/// The size of a message's header, which holds its kind and its length.
const HEADER_BYTES: usize = 5;

/// The maximum length of a message. A longer length is more likely the text of another protocol,
/// misread as a number.
const MESSAGE_BYTES_MAX: i32 = 1 << 28;

/// The kinds of messages that matter. All others are skipped unread, so that the extensions of
/// compatible servers do no harm.
const PARSED_TAGS: [u8; 6] = [
    backend::NOTICE_RESPONSE_TAG,
    backend::AUTHENTICATION_TAG,
    backend::COMMAND_COMPLETE_TAG,
    backend::DATA_ROW_TAG,
    backend::ERROR_RESPONSE_TAG,
    backend::READY_FOR_QUERY_TAG,
];

/// A connection after its login.
pub struct PgConnection {
    stream: BufReader<TcpStream>,
    /// True if a response may still arrive for a statement that was abandoned. The connection is
    /// then unusable.
    is_lost: bool,
}

/// The server's response to a statement.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct QueryResult {
    /// The first column of each row.
    pub rows: Vec<Option<String>>,
    /// The command tag, such as `UPDATE 1`.
    pub tag: String,
    /// The last notice whose SQLSTATE is not in class 00, which means success.
    pub warning: Option<String>,
}

/// The reason why a statement has no result.
#[derive(Debug, PartialEq, Eq)]
pub enum PgError {
    /// The server refused the statement, with this SQLSTATE and this message.
    Refused(String, String),
    /// The connection broke or timed out.
    Lost(String),
}

impl From<io::Error> for PgError {
    fn from(error: io::Error) -> PgError {
        PgError::Lost(no_answer(&error))
    }
}

impl PgConnection {
    /// Connects and logs in.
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
        let parameters = [
            ("user", user),
            ("database", database),
            ("client_encoding", "UTF8"),
            ("application_name", "tribunal"),
        ];
        let mut startup = BytesMut::new();
        frontend::startup_message(parameters, &mut startup)?;
        self.send(&startup)?;

        let mut login = Login::new(user, password);
        loop {
            match self.receive()? {
                Message::ErrorResponse(error) => return Err(parse_error(&error)),
                Message::ReadyForQuery(_) => return Ok(()),
                Message::NoticeResponse(_) => {}
                request => {
                    if let Some(reply) = login.reply_to(&request)? {
                        self.send(&reply)?;
                    }
                }
            }
        }
    }

    /// Executes one statement.
    pub fn query(&mut self, statement: &str) -> Result<QueryResult, PgError> {
        if self.is_lost {
            return Err(PgError::Lost(
                "no response: the connection broke".to_owned(),
            ));
        }
        let mut query = BytesMut::new();
        frontend::query(statement, &mut query)?;

        // The connection counts as lost until the whole response has arrived.
        self.is_lost = true;
        self.send(&query)?;

        let mut answer = QueryResult::default();
        let mut failure = None;
        loop {
            match self.receive() {
                Ok(Message::DataRow(row)) => answer.rows.push(first_column(&row)?),
                Ok(Message::CommandComplete(done)) => answer.tag = done.tag()?.to_owned(),
                Ok(Message::ErrorResponse(error)) => failure = Some(parse_error(&error)),
                Ok(Message::NoticeResponse(notice)) => {
                    // Field `C` holds the SQLSTATE, and field `M` the message.
                    let state = error_field(notice.fields(), b'C');
                    if !state.is_empty() && !state.starts_with("00") {
                        answer.warning = Some(error_field(notice.fields(), b'M'));
                    }
                }
                Ok(Message::ReadyForQuery(_)) => {
                    self.is_lost = false;
                    return failure.map_or(Ok(answer), Err);
                }
                Ok(_) => {}
                // Prefer the server's error to the disconnect that followed.
                Err(lost) => return Err(failure.unwrap_or(lost.into())),
            }
        }
    }

    fn send(&mut self, message: &[u8]) -> io::Result<()> {
        self.stream.get_mut().write_all(message)
    }

    /// Returns the next message whose kind is in `PARSED_TAGS`.
    fn receive(&mut self) -> io::Result<Message> {
        loop {
            let mut bytes = self.read_message()?;
            if PARSED_TAGS.contains(&bytes[0]) {
                return Message::parse(&mut bytes)?.ok_or_else(other_protocol);
            }
        }
    }

    /// Reads one whole message, with its header.
    fn read_message(&mut self) -> io::Result<BytesMut> {
        let mut bytes = BytesMut::zeroed(HEADER_BYTES);
        self.stream.read_exact(&mut bytes)?;
        let length = match Header::parse(&bytes) {
            Ok(Some(header)) if header.len() <= MESSAGE_BYTES_MAX => header.len() as usize,
            _ => return Err(other_protocol()),
        };

        // The length counts itself, but not the kind.
        bytes.resize(1 + length, 0);
        self.stream.read_exact(&mut bytes[HEADER_BYTES..])?;
        Ok(bytes)
    }
}

fn other_protocol() -> io::Error {
    io::Error::other("it does not speak PostgreSQL's protocol")
}

/// Returns the first column of a row. `None` means NULL, or a row without columns.
fn first_column(row: &DataRowBody) -> io::Result<Option<String>> {
    let range = row.ranges().next()?.flatten();
    Ok(range.map(|range| String::from_utf8_lossy(&row.buffer()[range]).into_owned()))
}

fn parse_error(error: &ErrorResponseBody) -> PgError {
    let state = error_field(error.fields(), b'C');
    let why = format!("{} (SQLSTATE {state})", error_field(error.fields(), b'M'));
    PgError::Refused(state, why)
}

/// The field with this letter, or an empty text.
fn error_field(mut fields: ErrorFields<'_>, letter: u8) -> String {
    match fields.find(|field| Ok(field.type_() == letter)) {
        Ok(Some(field)) => String::from_utf8_lossy(field.value_bytes()).into_owned(),
        _ => String::new(),
    }
}
