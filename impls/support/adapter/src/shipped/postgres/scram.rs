//! The client's half of SCRAM-SHA-256 (RFC 5802 and 7677), by which a server learns
//! that somebody knows a password, and not the password.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac_sha256::{HMAC, Hash};

/// What is said of binding the login to an encrypted channel, of which there is none.
const NO_BINDING: &str = "n,,";

/// A login in which the server has been spoken to once.
pub struct ScramLogin<'a> {
    password: &'a str,
    first: String,
}

/// What proves the login to the server, and what the server then proves in turn.
#[derive(Debug, PartialEq, Eq)]
pub struct ScramProof {
    /// To be sent.
    pub message: String,
    /// To be heard.
    pub answer: String,
}

impl<'a> ScramLogin<'a> {
    /// That of a user, whom PostgreSQL knows from before; `nonce` comes but once.
    pub fn new(user: &str, password: &'a str, nonce: &str) -> ScramLogin<'a> {
        ScramLogin {
            password,
            first: format!("n={user},r={nonce}"),
        }
    }

    /// The first message.
    pub fn message(&self) -> String {
        format!("{NO_BINDING}{}", self.first)
    }

    /// The second one, which answers the server's first; none if that is no answer to
    /// ours.
    pub fn prove(&self, reply: &str) -> Option<ScramProof> {
        let field = |name: &str| reply.split(',').find_map(|part| part.strip_prefix(name));
        let (nonce, salt) = (field("r=")?, STANDARD.decode(field("s=")?).ok()?);
        let rounds: u32 = field("i=")?.parse().ok()?;
        let (_, own) = self.first.rsplit_once("r=")?;
        nonce.starts_with(own).then_some(())?;
        // As PostgreSQL does, a password that cannot be normalised counts as it is.
        let password = stringprep::saslprep(self.password).unwrap_or(self.password.into());
        let salted = pbkdf2(password.as_bytes(), &salt, rounds);
        let key = HMAC::mac(b"Client Key", salted);
        let bare = format!("c={},r={nonce}", STANDARD.encode(NO_BINDING));
        let signed = format!("{},{reply},{bare}", self.first);
        let signature = HMAC::mac(signed.as_bytes(), Hash::hash(&key));
        let proof: Vec<u8> = key.iter().zip(signature).map(|(a, b)| a ^ b).collect();
        let of_server = HMAC::mac(signed.as_bytes(), HMAC::mac(b"Server Key", salted));
        Some(ScramProof {
            message: format!("{bare},p={}", STANDARD.encode(proof)),
            answer: format!("v={}", STANDARD.encode(of_server)),
        })
    }
}

/// PBKDF2 with one block.
fn pbkdf2(password: &[u8], salt: &[u8], rounds: u32) -> [u8; 32] {
    let mut round = HMAC::mac([salt, &1_u32.to_be_bytes()].concat(), password);
    let mut all = round;
    for _ in 1..rounds {
        round = HMAC::mac(round, password);
        all.iter_mut().zip(round).for_each(|(a, b)| *a ^= b);
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_login_of_rfc_7677_is_proved() {
        let login = ScramLogin::new("user", "pencil", "rOprNGfwEbeRWgbNEkqO");
        assert_eq!(login.message(), "n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
        let nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
        let said = format!("r={nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096");
        let proof = ScramProof {
            message: format!("c=biws,r={nonce},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="),
            answer: "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=".to_owned(),
        };
        assert_eq!(login.prove(&said), Some(proof));
        assert_eq!(login.prove(&said.replace("rOpr", "else")), None);
        // A soft hyphen says nothing (RFC 4013, section 3).
        let hyphened = ScramLogin::new("user", "pen\u{ad}cil", "rOprNGfwEbeRWgbNEkqO");
        assert_eq!(hyphened.prove(&said), login.prove(&said));
    }
}
