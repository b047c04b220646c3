// The driver of NAME: the client that Tribunal tests it with (see docs/own-system.md).
//
// Change `connect`, `perform` and `close` for your system. `tribunal.mjs` talks to Tribunal.

import { once } from "node:events";
import { createConnection } from "node:net";
import { parseJson, readLines, serveDriver, stringifyJson, Unreadable } from "./tribunal.mjs";

const PORT = 7000;

/** Opens a connection to the node at `address`, for one client. An exception counts as "fail". */
async function connect(address) {
  const socket = createConnection(PORT, address);
  await withTimeout(1000, socket, once(socket, "connect"));
  return { socket, lines: readLines(socket) };
}

/**
 * Sends one operation to the node, and returns its outcome:
 *
 *   ["ok", value]   it took effect; value is what a read returned
 *   ["fail", why]   it did not take effect, and never will; why is null for a cas that found a
 *                   different value
 *   ["info", why]   unknown: it may have taken effect, or may do so later
 *
 * An exception, such as a timeout, counts as "info". An answer that cannot be parsed makes the run
 * unknown, and so does `Unreadable`, for one of the wrong shape.
 *
 * For a service with HTTP, `connect` can return the address, and this function can call `fetch` with
 * `signal: AbortSignal.timeout(3000)`.
 */
async function perform({ socket, lines }, f, key, value) {
  socket.write(`${stringifyJson([f, key, value])}\n`);
  const line = await withTimeout(3000, socket, lines.next());
  if (line.done) {
    return ["info", "the node closed the connection"];
  }
  if (line.value.trim() === "") {
    throw new Unreadable(line.value);
  }

  // JSON.parse would round large numbers.
  const answer = parseJson(line.value);
  if (answer?.ok !== undefined) {
    return ["ok", answer.ok];
  }
  if (isReason(answer?.no)) {
    return ["fail", answer.no];
  }
  if (isReason(answer?.unknown)) {
    return ["info", answer.unknown];
  }
  throw new Unreadable(line.value);
}

function isReason(why) {
  return why === null || typeof why === "string";
}

function close({ socket }) {
  socket.destroy();
}

/** Waits for an event of the socket, and breaks the socket if that takes too long. */
function withTimeout(milliseconds, socket, event) {
  const timer = setTimeout(() => socket.destroy(new Error("timed out")), milliseconds);
  return event.finally(() => clearTimeout(timer));
}

serveDriver({ connect, perform, close });
