//! Answers a server's requests for a password: in the clear, as an MD5 hash, or by SCRAM-SHA-256.

use bytes::BytesMut;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::backend::Message;
use postgres_protocol::message::frontend;

use super::connection::PgError;

/// The client's side of one login.
pub struct Login<'a> {
    user: &'a str,
    password: &'a str,
    /// The SCRAM exchange, once the server has begun it.
    scram: Option<ScramSha256>,
}

impl<'a> Login<'a> {
    pub fn new(user: &'a str, password: &'a str) -> Login<'a> {
        Login {
            user,
            password,
            scram: None,
        }
    }

    /// Returns the reply to a message of the server, if it needs one.
    pub fn reply_to(&mut self, request: &Message) -> Result<Option<BytesMut>, PgError> {
        let password = self.password.as_bytes();
        let mut reply = BytesMut::new();

        match request {
            Message::AuthenticationCleartextPassword => {
                frontend::password_message(password, &mut reply)?;
            }
            Message::AuthenticationMd5Password(request) => {
                let hash = md5_hash(self.user.as_bytes(), password, request.salt());
                frontend::password_message(hash.as_bytes(), &mut reply)?;
            }
            Message::AuthenticationSasl(_) => {
                // There is no encrypted channel to bind the login to.
                let scram = ScramSha256::new(password, ChannelBinding::unsupported());
                frontend::sasl_initial_response(SCRAM_SHA_256, scram.message(), &mut reply)?;
                self.scram = Some(scram);
            }
            Message::AuthenticationSaslContinue(challenge) => {
                frontend::sasl_response(self.prove(challenge.data())?, &mut reply)?;
            }
            Message::AuthenticationSaslFinal(proof) => {
                self.verify_server(proof.data())?;
                return Ok(None);
            }
            // These are the numbers of the methods in the protocol.
            Message::AuthenticationKerberosV5 => return Err(unsupported(2)),
            Message::AuthenticationScmCredential => return Err(unsupported(6)),
            Message::AuthenticationGss => return Err(unsupported(7)),
            Message::AuthenticationGssContinue(_) => return Err(unsupported(8)),
            Message::AuthenticationSspi => return Err(unsupported(9)),
            _ => return Ok(None),
        }
        Ok(Some(reply))
    }

    /// Returns the proof that the client knows the password.
    fn prove(&mut self, challenge: &[u8]) -> Result<&[u8], PgError> {
        let Some(scram) = &mut self.scram else {
            return Err(blame_server("answered a different login"));
        };
        match scram.update(challenge) {
            Ok(()) => Ok(scram.message()),
            Err(error) => Err(blame_server(&format!(
                "sent an unusable challenge: {error}"
            ))),
        }
    }

    fn verify_server(&mut self, proof: &[u8]) -> Result<(), PgError> {
        match self.scram.take().map(|mut scram| scram.finish(proof)) {
            Some(Ok(())) => Ok(()),
            _ => Err(blame_server("did not prove that it knows the password")),
        }
    }
}

fn unsupported(method: u8) -> PgError {
    blame_server(&format!(
        "asks for login method {method}, which is not supported"
    ))
}

fn blame_server(what: &str) -> PgError {
    PgError::Lost(format!("the server {what}"))
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::net::{TcpListener, TcpStream};

    use super::super::connection::PgConnection;
    use super::super::tests::{hear, say};
    use crate::shipped::{OpError, host_port};

    /// Logs in as `user` with the password `pencil`. The server follows a script.
    fn log_in(script: impl FnOnce(&mut TcpStream) + Send) -> Result<(), String> {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let at = host_port(&server.local_addr().unwrap().to_string(), 0);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let (mut stream, _) = server.accept().unwrap();
                hear(&mut stream);
                script(&mut stream);
            });
            match PgConnection::open(&at, "user", "pencil", "db") {
                Ok(_) => Ok(()),
                Err(OpError::Failed(why)) => Err(why),
                Err(other) => panic!("{other:?}"),
            }
        })
    }

    /// Sends a request of the login, and returns the client's reply.
    fn ask(stream: &mut TcpStream, request: &str) -> String {
        say(stream, 'R', request);
        let mut kind = [0];
        stream.read_exact(&mut kind).unwrap();
        assert_eq!(&kind, b"p");
        hear(stream)
    }

    fn accept(stream: &mut TcpStream) {
        say(stream, 'R', "\0\0\0\0");
        say(stream, 'Z', "I");
    }

    /// Begins SCRAM, and returns the client's nonce.
    fn begin_scram(stream: &mut TcpStream) -> String {
        let first = ask(stream, "\0\0\0\x0aSCRAM-SHA-256\0\0");
        first.split_once("n,,n=,r=").unwrap().1.to_owned()
    }

    fn challenge(nonce: &str) -> String {
        format!("\0\0\0\x0br={nonce}server,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096")
    }

    #[test]
    fn a_password_is_sent_in_the_form_that_the_server_asks_for() {
        for (request, expected) in [
            ("\0\0\0\x03", "pencil\0"),
            ("\0\0\0\x05salt", "md5d3d9bcccbaa2fb5234570d4d0f22b055\0"),
        ] {
            let done = log_in(|stream| {
                assert_eq!(ask(stream, request), expected);
                accept(stream);
            });
            assert_eq!(done, Ok(()));
        }
    }

    #[test]
    fn a_server_must_answer_this_login_and_know_the_password() {
        let done = log_in(|stream| {
            begin_scram(stream);
            say(stream, 'R', &challenge("other"));
        });
        assert!(done.unwrap_err().contains("unusable challenge"));

        let done = log_in(|stream| {
            let nonce = begin_scram(stream);
            let proof = ask(stream, &challenge(&nonce));
            assert!(proof.starts_with(&format!("c=biws,r={nonce}server,p=")));
            say(
                stream,
                'R',
                "\0\0\0\x0cv=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=",
            );
        });
        assert!(done.unwrap_err().contains("did not prove"));
    }

    #[test]
    fn an_unsupported_method_is_named() {
        let why = log_in(|stream| say(stream, 'R', "\0\0\0\x07")).unwrap_err();
        assert!(why.contains("login method 7"), "{why}");
    }

    #[test]
    fn a_message_of_an_unknown_kind_is_skipped() {
        let done = log_in(|stream| {
            say(stream, '?', "extension");
            accept(stream);
        });
        assert_eq!(done, Ok(()));
    }
}
