//! The model of NAME: what one correct copy of the service answers, and what its clients ask (see
//! docs/own-model.md).
//!
//! Change `Day` and `client` for your system. `tribunal_model.rs` talks to Tribunal.

mod tribunal_model;

use std::collections::BTreeMap;
use std::io;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use tribunal_model::{Access, Call, Model, Operation, Stop, Visit};

const ROOMS: [&str; 3] = ["red", "green", "blue"];

/// The bookings of one day, which is one key.
#[derive(Default, Serialize, Deserialize)]
struct Day {
    guests: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct Booking {
    room: String,
    guest: String,
}

impl Model for Day {
    const OPERATIONS: &[Operation] = &[
        Operation::new("book", Access::Change, &["room", "guest"]),
        Operation::new("cancel", Access::Change, &["room", "guest"]),
        Operation::new("bookings", Access::Read, &[]),
    ];

    fn perform(&mut self, call: &mut Call) -> Result<Value, Stop> {
        Ok(match call.name() {
            "book" => json!(self.book(call.argument()?)),
            "cancel" => json!(self.cancel(&call.argument()?)),
            _ => json!(self.guests),
        })
    }
}

impl Day {
    fn book(&mut self, booking: Booking) -> bool {
        if self.guests.contains_key(&booking.room) {
            return false;
        }
        self.guests.insert(booking.room, booking.guest);
        true
    }

    fn cancel(&mut self, booking: &Booking) -> bool {
        if self.guests.get(&booking.room) != Some(&booking.guest) {
            return false;
        }
        self.guests.remove(&booking.room);
        true
    }
}

/// One visit of a client to one day. `ask` returns the answer, or null if there was none.
fn client(visit: &mut Visit) -> Result<(), Stop> {
    let room = ROOMS[visit.random_below(ROOMS.len())];
    let booking = json!({ "room": room, "guest": visit.name() });

    let is_booked = visit.ask("book", &booking)? == true;
    visit.ask("bookings", &Value::Null)?;
    if is_booked && visit.random_below(10) < 9 {
        visit.ask("cancel", &booking)?;
    }
    Ok(())
}

fn main() -> io::Result<()> {
    tribunal_model::serve::<Day>(client)
}
