// The driver that `drivers.rs` describes, in JavaScript.

import {
  Failed,
  nodes,
  parseJson,
  parseStored,
  serveDriver,
} from "../../../../impls/support/adapter/templates/js/tribunal.mjs";

console.log("before the first request");

let connectionCount = 0;
let openGate;
const gate = new Promise((resolve) => {
  openGate = resolve;
});

function connect(address) {
  if (address === "nowhere") {
    throw new Error(address);
  }
  return ++connectionCount;
}

async function perform(connection, f, key, value) {
  switch (f) {
    case "fail":
    case "info":
      return [f, value];
    case "failed":
      throw new Failed(value);
    case "error":
      return Promise.reject(new Error(value));
    case "panic":
      throw value;
    case "no-outcome":
      return value;
    case "connection":
      return ["ok", connection];
    case "nodes":
      return ["ok", nodes];
    case "unsendable":
      return ["ok", [gate]];
    case "parse":
      return ["ok", [key, parseJson(value)]];
    case "parse-stored":
      return ["ok", [key, parseStored(value)]];
    case "parse-as-usual":
      return ["ok", JSON.parse(value).count];
    case "wait":
      await gate;
      break;
    case "open-gate":
      openGate();
      break;
    case "print":
      console.log(value);
      break;
    case "stray-error":
      Promise.reject(Object.assign(new Error("stray"), { code: value }));
      await new Promise(setImmediate);
      break;
  }
  return ["ok", [key, value]];
}

serveDriver({ connect, perform });
