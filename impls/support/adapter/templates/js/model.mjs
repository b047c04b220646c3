// The model of NAME: what one correct copy of the service answers, and what its clients ask (see
// docs/own-model.md).
//
// Change `Day` and `client` for your system. `tribunal.mjs` talks to Tribunal.

import { serveModel } from "./tribunal.mjs";

const ROOMS = ["red", "green", "blue"];

/** The bookings of one day, which is one key. Each method is an operation, unless it begins with _. */
class Day {
  guests = new Map();

  book({ room, guest }) {
    if (this.guests.has(room)) {
      return false;
    }
    this.guests.set(room, guest);
    return true;
  }

  cancel({ room, guest }) {
    if (this.guests.get(room) !== guest) {
      return false;
    }
    this.guests.delete(room);
    return true;
  }

  bookings() {
    return this.guests;
  }
}

/** One visit of a client to one day. `yield` returns the answer, or null if there was none. */
function* client(random, name) {
  const booking = { room: random.choice(ROOMS), guest: name };
  const isBooked = yield ["book", booking];
  yield ["bookings"];
  if (isBooked && random.fraction() < 0.9) {
    yield ["cancel", booking];
  }
}

// Reads change nothing. There are also `staleReads` and `eventually`.
serveModel({ model: Day, client, reads: ["bookings"] });
