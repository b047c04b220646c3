//! Decides who may open the pages: the user who has started the server, and a client with its token.
//!
//! Linux names the user of a connection on loopback, so that user needs no token. That includes a
//! tunnel of `ssh -L`, which belongs to the user who has logged in. Anywhere else, the printed
//! address has the token, and the first response stores it in a cookie.

use std::net::SocketAddr;
use std::sync::Once;

use rand::TryRng;
use rand::rngs::SysRng;
use tribunal_nemesis::user_check::UserCheck;

use super::http::{HttpRequest, Response};

pub struct Access {
    address: SocketAddr,
    users: Option<UserCheck>,
    /// The parameter `token=…` of the address.
    parameter: String,
    /// The cookie, as `NAME=VALUE`.
    cookie: String,
    first_refusal: Once,
}

impl Access {
    pub fn new(address: SocketAddr) -> anyhow::Result<Access> {
        let (high, low) = (SysRng.try_next_u64()?, SysRng.try_next_u64()?);
        let token = format!("{high:016x}{low:016x}");
        Ok(Access {
            address,
            users: UserCheck::open(address),
            parameter: format!("token={token}"),
            // All servers on a host share their cookies, so the name has the port.
            cookie: format!("tribunal-{}={token}", address.port()),
            first_refusal: Once::new(),
        })
    }

    /// Returns the address that the user should open.
    pub fn url(&self) -> String {
        match self.users {
            Some(_) => format!("http://{}/", self.address),
            None => self.url_with_token(),
        }
    }

    fn url_with_token(&self) -> String {
        format!("http://{}/?{}", self.address, self.parameter)
    }

    /// Calls `respond` if the sender of the request may open the pages, and refuses it otherwise.
    pub fn guard(&self, request: &HttpRequest, respond: impl FnOnce() -> Response) -> Response {
        if has_item(&request.query, '&', &self.parameter) {
            let cookie = format!("{}; Path=/; HttpOnly; SameSite=Strict", self.cookie);
            return respond().header("Set-Cookie", &cookie);
        }
        if has_item(&request.cookies, ';', &self.cookie) || self.is_from_own_user(request) {
            return respond();
        }

        // The user's own browser may run as another user, as when the server runs under `sudo`.
        if self.users.is_some() {
            self.first_refusal.call_once(|| {
                let url = self.url_with_token();
                eprintln!("refused a request of another user; if it was yours, open {url}");
            });
        }
        Response::error(
            403,
            "open the address with the token that the server printed",
        )
    }

    fn is_from_own_user(&self, request: &HttpRequest) -> bool {
        match (&self.users, request.peer) {
            (Some(users), Some(peer)) => users.is_own_user(self.address, peer),
            _ => false,
        }
    }
}

/// Returns whether a list has a secret item. The time of a comparison does not show how much of the
/// secret was right.
fn has_item(list: &str, separator: char, secret: &str) -> bool {
    list.split(separator).map(str::trim).any(|item| {
        let pairs = item.bytes().zip(secret.bytes());
        let difference = pairs.fold(0, |bits, (given, wanted)| bits | (given ^ wanted));
        item.len() == secret.len() && difference == 0
    })
}
