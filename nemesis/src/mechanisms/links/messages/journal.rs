//! `MessageLog`: the run's *journal* of all messages between nodes. Each line has the link, the
//! times at which the message was sent and has arrived, and the message. A lost message has `null`
//! as its arrival.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use serde::de::IgnoredAny;

use super::QueuedLine;
use crate::mechanisms::links::Link;

/// The file with all messages between nodes, one per line.
#[derive(Debug)]
pub struct MessageLog {
    began: Instant,
    /// The time `began`, as the time since 1970.
    began_unix: Duration,
    file: File,
    pub(super) seed: u64,
}

impl MessageLog {
    /// Creates the file. The seed decides which messages a fault affects.
    ///
    /// # Errors
    ///
    /// If the file cannot be created.
    pub fn create(path: &Path, seed: u64) -> std::io::Result<MessageLog> {
        let (began, unix) = (Instant::now(), SystemTime::now().duration_since(UNIX_EPOCH));
        Ok(MessageLog {
            began,
            began_unix: unix.unwrap_or_default(),
            file: File::create(path)?,
            seed,
        })
    }

    /// Appends a line of JSON for a message that has arrived or was lost.
    pub(super) fn record(&self, link: Link, queued: &QueuedLine, has_arrived: bool) {
        let ms = |at: Instant| {
            let since = self.began_unix + at.saturating_duration_since(self.began);
            since.as_secs_f64() * 1e3
        };
        let arrived = match has_arrived {
            true => format!("{:.3}", ms(Instant::now())),
            false => "null".to_owned(),
        };
        let text = String::from_utf8_lossy(&queued.bytes);
        // Embed a JSON message as it is, and any other message as a string.
        let message = match serde_json::from_str::<IgnoredAny>(&text) {
            Ok(_) => text.trim().to_owned(),
            Err(_) => serde_json::Value::from(text.trim_end()).to_string(),
        };
        let (from, to, sent) = (link.from, link.to, ms(queued.sent));
        let copy = if queued.is_copy { "\"copy\":true," } else { "" };
        let line = format!(
            "{{\"from\":\"n{from}\",\"to\":\"n{to}\",\"sent\":{sent:.3},\"arrived\":{arrived},{copy}\"message\":{message}}}\n"
        );
        // A full disk is noticed elsewhere.
        let _ = (&self.file).write_all(line.as_bytes());
    }
}
