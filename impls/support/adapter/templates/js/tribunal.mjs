// Runs a driver or a model for Tribunal, which talks to it in lines of JSON. It needs Node.js 18.
//
// This file is the same for every system. You do not need to change it. `tribunal.d.mts` describes
// what it exports.

import { createHash } from "node:crypto";
import { writeSync } from "node:fs";
import { Session } from "node:inspector";
import { setImmediate } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { inspect } from "node:util";

// Lines

// Standard output belongs to the protocol, so console.log() writes to standard error from here on.
const writeOutput = process.stdout.write.bind(process.stdout);
process.stdout.write = process.stderr.write.bind(process.stderr);

function send(reply) {
  writeOutput(`${stringifyJson(reply)}\n`);
}

// `readline` also ends a line at characters that JSON allows in a string, and yields half a line.
export async function* readLines(stream) {
  let pieces = [];
  for await (let chunk of stream) {
    for (let end = chunk.indexOf(10); end >= 0; end = chunk.indexOf(10)) {
      yield Buffer.concat([...pieces, chunk.subarray(0, end)]).toString();
      pieces = [];
      chunk = chunk.subarray(end + 1);
    }
    pieces.push(chunk);
  }
}

/** Calls `handle` with each line from Tribunal, and then ends the program, whatever is still open. */
async function serveLines(handle) {
  if (process.stdin.isTTY) {
    console.error("Tribunal starts this program. Name it in system.toml.");
    process.exit(1);
  }

  for await (const line of readLines(process.stdin)) {
    await handle(line);
  }
  writeOutput("", () => process.exit(0));
}

function show(value) {
  return inspect(value, { breakLength: Infinity, compact: true }).split("\n")[0].slice(0, 100);
}

// JSON

// Unicode reserves this character for the internal use of programs.
const NUMBER_MARK = "\ufdd0";
const MARKED_NUMBER = /^\ufdd0(NaN|-?Infinity|-?\d+)$/;
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|NaN|-?Infinity|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/g;
const POSSIBLY_WIDE_NUMBER = /NaN|Infinity|\d{16}|\d[eE]/;

/** A value that cannot be sent as it is. */
class UnsendableError extends TypeError {}

export function parseJson(text) {
  try {
    if (!POSSIBLY_WIDE_NUMBER.test(text)) {
      return JSON.parse(text);
    }
    return JSON.parse(String(text).replace(STRING_OR_NUMBER, quoteWideNumber), unquoteWideNumber);
  } catch (error) {
    // An empty text keeps its error, because a node that was killed sends that too.
    const isEmpty = String(text).trim() === "" && !String(text).endsWith("\n");
    throw isEmpty ? error : new SyntaxError(`${show(text)} is no JSON`, { cause: error });
  }
}

export function parseStored(text) {
  try {
    return parseJson(text);
  } catch {
    return text;
  }
}

/** Hides a number from `JSON.parse` if that would round or refuse it. */
function quoteWideNumber(token) {
  if (token.startsWith('"')) {
    return token;
  }

  const number = Number(token);
  if (Number.isFinite(number) && !mayBeRounded(number)) {
    return token;
  }

  const [, digits] = /^(-?\d+)(?:\.0+)?$/.exec(token) ?? [];
  return `"${NUMBER_MARK}${digits ?? withoutExponent(number)}"`;
}

function withoutExponent(number) {
  if (!Number.isFinite(number)) {
    return String(number);
  }
  const [, sign, whole, decimals, exponent] = /(-?)(\d)\.?(\d*)e\+(\d+)/.exec(number.toExponential());
  return sign + whole + decimals.padEnd(Number(exponent), "0");
}

function unquoteWideNumber(_name, value) {
  if (typeof value !== "string" || !MARKED_NUMBER.test(value)) {
    return value;
  }
  const text = value.slice(1);
  return /\d/.test(text) ? BigInt(text) : Number(text);
}

function mayBeRounded(number) {
  return Number.isInteger(number) && !Number.isSafeInteger(number);
}

export function stringifyJson(value) {
  if (value === null || value === undefined) {
    return "null";
  }
  if (mayBeRounded(value)) {
    throw new UnsendableError(`${value} is beyond 2^53, so it may be rounded; use a bigint, as parseJson returns`);
  }
  if (typeof value === "string") {
    return JSON.stringify(value);
  }
  if (["boolean", "number", "bigint"].includes(typeof value)) {
    return String(value);
  }
  if (Array.isArray(value)) {
    return `[${Array.from(value, stringifyJson).join(",")}]`;
  }
  if (typeof value.toJSON === "function") {
    return stringifyJson(value.toJSON());
  }

  const fields = jsonFields(value).filter(([, field]) => field !== undefined);
  const texts = fields.map(([name, field]) => `${JSON.stringify(String(name))}:${stringifyJson(field)}`);
  return `{${texts.join(",")}}`;
}

/** `JSON.stringify` would write `{}` for a Map, a Set, a promise or an error. */
function jsonFields(value) {
  if (value instanceof Map && [...value.keys()].every((key) => Object(key) !== key)) {
    return [...value];
  }
  if (kindOf(value) === "Object" && !hasPrivateMembers(value)) {
    return Object.entries(value);
  }
  const expected = "null, booleans, numbers, strings, arrays and objects";
  throw new UnsendableError(`a history cannot hold ${show(value)}; it holds ${expected}`);
}

/** The built-in class of a value, such as "Map", also for an instance of a subclass. */
function kindOf(value) {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

/** The prototypes of an object below `Object.prototype`, the nearest first. */
function prototypesOf(value) {
  const prototype = Object.getPrototypeOf(value);
  return prototype === null || prototype === Object.prototype ? [] : [prototype, ...prototypesOf(prototype)];
}

/** Only the source of a class shows members such as `#count`. */
function hasPrivateMembers(value) {
  return prototypesOf(value).some((prototype) => String(prototype.constructor).includes("this.#"));
}

// Drivers

export const nodes = {};

export class Failed extends Error {}

export class Unreadable extends Error {
  constructor(answer) {
    super(`the answer ${show(answer)} has the wrong shape`);
  }
}

export function serveDriver(driver) {
  if (typeof driver?.connect !== "function" || typeof driver.perform !== "function") {
    throw new TypeError("expected serveDriver({ connect, perform, close })");
  }
  process.on("uncaughtException", handleUncaught);

  const clients = new Map();
  return serveLines((line) => {
    const request = parseJson(line);
    if (request.type === "hello") {
      Object.assign(nodes, request.nodes);
      send({ type: "hello_ok", version: 1 });
    } else if (request.type === "open") {
      clients.set(request.client, new DriverClient(driver, request.address));
      send({ type: "open_ok", client: request.client });
    } else if (request.type === "invoke") {
      clients.get(request.client).invoke(request);
    } else if (request.type === "close") {
      clients.get(request.client).close();
      clients.delete(request.client);
    }
  });
}

/** One client, which keeps its connection between operations. It waits only for its own. */
class DriverClient {
  #driver;
  #address;
  #connection;
  #isConnected = false;
  #lastTask = Promise.resolve();

  constructor(driver, address) {
    this.#driver = driver;
    this.#address = address;
  }

  invoke(request) {
    this.#lastTask = this.#lastTask.then(() => this.#answer(request));
  }

  close() {
    this.#lastTask = this.#lastTask.then(() => this.#disconnect());
  }

  async #answer({ id, f, key = null, value = null }) {
    const { outcome, mustDisconnect } = await this.#perform(f, key, value);
    const [type, detail = null] = outcome;

    try {
      send(type === "ok" ? { type, id, value: detail } : { type, id, error: reasonText(detail) });
    } catch (error) {
      exitOverAnswer(`${show(detail)} for ${f}: ${error.message}`);
    }

    // After "info", a late answer could be mistaken for the next one.
    if (mustDisconnect || type === "info") {
      await this.#disconnect();
    }
  }

  async #perform(f, key, value) {
    try {
      await this.#connect();
    } catch (error) {
      return { outcome: ["fail", `no connection: ${explain(error)}`] };
    }

    let outcome;
    try {
      outcome = await this.#driver.perform(this.#connection, f, key, value);
    } catch (error) {
      if (error instanceof Failed) {
        return { outcome: ["fail", error.message], mustDisconnect: true };
      }
      exitIfUnreadable(error);
      return { outcome: ["info", `no answer: ${explain(error)}`] };
    }

    if (!Array.isArray(outcome) || outcome.length > 2 || !["ok", "fail", "info"].includes(outcome[0])) {
      exitOverAnswer(`${show(outcome)} for ${f}; return ["ok", value], ["fail", why] or ["info", why]`);
    }
    return { outcome };
  }

  async #connect() {
    if (!this.#isConnected) {
      this.#connection = await this.#driver.connect(this.#address);
      this.#isConnected = true;
    }
  }

  async #disconnect() {
    if (!this.#isConnected) {
      return;
    }

    this.#isConnected = false;
    try {
      await this.#driver.close?.(this.#connection);
    } catch (error) {
      explain(error);
    }
  }
}

function reasonText(why) {
  if (why === null || typeof why === "string") {
    return why;
  }
  return why instanceof Error ? explain(why) : show(why);
}

/** Describes an error. If it is not a network error, driver.log gets the stack trace. */
function explain(error) {
  if (!isNetworkError(error)) {
    console.error(error);
  }
  if (!(error instanceof Error)) {
    return show(error);
  }

  // Tribunal looks for these words, and `fetch` has its reason in the cause.
  const text = isTimeout(error) ? "timed out" : String(error);
  return error.cause instanceof Error ? `${text}: ${error.cause.message}` : text;
}

function isTimeout(error) {
  return error.name === "TimeoutError" || error.code === "ETIMEDOUT" || error.message === "timed out";
}

function isNetworkError(error) {
  if (!(error instanceof Error)) {
    return false;
  }
  const isFromSocket = "syscall" in error || /^(ECONN|UND_ERR_)/.test(error.code);
  return isFromSocket || isTimeout(error) || isNetworkError(error.cause);
}

/** Handles an exception in a callback, and a rejection that nobody awaits. */
function handleUncaught(error) {
  exitIfUnreadable(error);
  console.error(error);

  // Faults break idle sockets all the time. An operation that waits for one times out.
  if (!isNetworkError(error)) {
    process.exit(1);
  }
}

/** As "info", an answer that arrived and cannot be parsed would hide the server's mistake. */
function exitIfUnreadable(error) {
  const isMalformed = error instanceof SyntaxError && !error.message.includes("end of JSON input");
  if (isMalformed || error instanceof Unreadable) {
    exitOverAnswer(`nothing for an answer that it cannot parse: ${error.message}; if it is no answer, return "info"`);
  }
  if (error instanceof UnsendableError) {
    exitOverAnswer(`nothing for a value that it cannot send: ${error.message}`);
  }
}

/** Ends the driver. The first words tell Tribunal that an answer is lost, so the run is not valid. */
function exitOverAnswer(what) {
  writeSync(2, `\nperform returned ${what.replaceAll("\n", " ")}\n`);
  process.exit(1);
}

// Models

// Tribunal follows at most 2,000 states, and refused choices lead to none.
const CHOICES_MAX = 20_000;

const ACCESS_BY_OPTION = { reads: "read", staleReads: "stale-read", eventually: "eventually" };

/** A mistake in a model that this file has found. */
class Mistake extends Error {}

export function serveModel(options) {
  const server = new ModelServer(options);

  return serveLines(async (line) => {
    try {
      const reply = server.handle(line);
      // A promise that the model has rejected ends the program now, and not after its last reply.
      await setImmediate();
      send(reply);
    } catch (error) {
      send(errorReply(error));
    }
  });
}

function errorReply(error) {
  const text = error instanceof Error ? String(error) : `it threw ${show(error)}`;
  if (error instanceof Mistake || error instanceof UnsendableError) {
    return { type: "error", error: error.message };
  }

  const frames = String(error?.stack).matchAll(/^ +at (?:.*\()?(file:.+):(\d+):\d+\)?$/gm);
  const [, url, line] = [...frames].find(([, file]) => file !== import.meta.url) ?? [];
  return { type: "error", error: text, place: url && `${fileURLToPath(url)}:${line}` };
}

class ModelServer {
  #options;
  #operations;
  #classes = new Map();
  #visits = new Map();

  constructor(options) {
    this.#options = options;
  }

  handle(line) {
    const request = parseJson(line);
    if (request.type === "hello") {
      return this.#hello();
    }
    if (request.type === "step") {
      return this.#step(request);
    }
    if (request.type === "visit") {
      return this.#beginVisit(request);
    }
    if (request.type === "resume") {
      return this.#resumeVisit(request.visit, request.answer);
    }

    this.#visits.get(request.visit).return();
    this.#visits.delete(request.visit);
    return { type: "end" };
  }

  #hello() {
    const { model, client, reads = [], classes = [] } = checkOptions(this.#options);
    const reply = { type: "hello_ok", version: 1, client: client !== undefined, files: importedFiles() };
    if (model === undefined) {
      return { ...reply, operations: reads.map((name) => ({ name, access: "read" })) };
    }

    for (const listed of classes) {
      addClass(this.#classes, listed);
    }
    // The second instance shows objects that both share.
    new StateCapture(this.#classes, { learnsClasses: true }).capture(new model());
    const initial = new model();

    this.#operations = listOperations(initial, this.#options);
    const operations = [...this.#operations.values()].map(({ name, access, parameters }) => ({
      name,
      access,
      parameters,
    }));
    return { ...reply, operations, ...new StateCapture(this.#classes).capture(initial) };
  }

  #step(request) {
    const reply = this.#runAllChoices(request, new StateRestorer(this.#classes, { isReversed: false }));

    // Objects, Maps and Sets with the same content are one state, so their order must not matter.
    const reversed = this.#runAllChoices(request, new StateRestorer(this.#classes, { isReversed: true }));
    if (reply.outcomes && reversed.outcomes && fingerprint(reply.outcomes) !== fingerprint(reversed.outcomes)) {
      throw new Mistake(
        "it behaved differently the second time. A model may not depend on a clock, a random number, a global " +
          "variable, or the order of an object, a Map or a Set. Keep an order in an array, and return a Set " +
          "for a list in any order",
      );
    }
    return reply;
  }

  #runAllChoices(request, restorer) {
    const outcomes = [];
    const run = new Run(request.parts ?? []);

    for (let count = 0; count < CHOICES_MAX; count++) {
      const state = restorer.restore(request.saved);
      const answer = run.perform(() => this.#callMethod(state, request));
      if (run.neededPath) {
        return { type: "ask", path: run.neededPath };
      }
      if (!run.isRefused) {
        outcomes.push(this.#outcome(answer, state, request));
      }
      if (!run.advance()) {
        return { type: "step_ok", outcomes };
      }
    }
    throw new Mistake(`it makes more than ${CHOICES_MAX} different choices`);
  }

  #callMethod(state, { f, value = null }) {
    const describeStatics = () => inspect({ ...this.#options.model }, { depth: null, maxArrayLength: null });
    const statics = describeStatics();

    // The method may change its argument, and runs more than once.
    const answer = state[f](...toArguments(this.#operations.get(f), structuredClone(value)));
    if (describeStatics() !== statics) {
      throw new Mistake("it changed a static field, which all keys share; make it a field of the instance");
    }
    return answer;
  }

  #outcome(answer, state, request) {
    const outcome = answer instanceof Set ? { answer: [...answer], unordered: true } : { answer };
    const captured = new StateCapture(this.#classes).capture(state);
    return captured.state === request.state ? outcome : { ...outcome, ...captured };
  }

  #beginVisit({ visit, seed, name }) {
    const generator = this.#options.client(new Random(seed), name);
    if (kindOf(generator) !== "Generator") {
      throw new Mistake("expected the client to be a `function*` that yields its operations");
    }
    this.#visits.set(visit, generator);
    return this.#resumeVisit(visit, null);
  }

  #resumeVisit(visit, answer) {
    const { done, value: yielded } = this.#visits.get(visit).next(answer);
    if (done) {
      this.#visits.delete(visit);
      return { type: "end" };
    }

    if (!Array.isArray(yielded) || yielded.length > 2 || typeof yielded[0] !== "string") {
      throw new Mistake(`expected \`yield ["name", value]\`, not ${show(yielded)}`);
    }
    return { type: "invoke", f: yielded[0], value: yielded[1] };
  }
}

function checkOptions(options) {
  const known = ["model", "client", "classes", ...Object.keys(ACCESS_BY_OPTION)];
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (typeof options !== "object" || unknown !== undefined) {
    throw new Mistake(`expected serveModel({ ${known.join(", ")} }), not ${unknown ?? show(options)}`);
  }
  return options;
}

/** The user's own modules, which the folder of a run keeps with the model. Only a debugger can list them. */
function importedFiles() {
  const urls = [];
  const session = new Session();
  session.connect();
  session.on("Debugger.scriptParsed", ({ params }) => urls.push(params.url));
  session.post("Debugger.enable");
  session.disconnect();

  const isOwn = (url) => url.startsWith("file:") && !url.includes("/node_modules/");
  return urls.filter(isOwn).map((url) => fileURLToPath(url));
}

/** A text that is the same for the same outcomes in any order. */
function fingerprint(outcomes) {
  const texts = outcomes.map(({ answer, unordered, state }) => {
    const sent = parseJson(stringifyJson(answer));
    return `${new StateCapture(new Map()).describe(unordered ? new Set(sent) : sent)} ${state}`;
  });
  return [...new Set(texts)].sort().join("\n");
}

/** The random choices of a visit, which depend only on its seed. */
class Random {
  #seed;
  #count = 0;

  constructor(seed) {
    this.#seed = seed;
  }

  fraction() {
    const hash = createHash("sha256").update(`${this.#seed} ${this.#count++}`);
    return hash.digest().readUIntBE(0, 6) / 2 ** 48;
  }

  below(limit) {
    return Math.floor(this.fraction() * limit);
  }

  choice(options) {
    return options[this.below(options.length)];
  }
}

// Operations

function listOperations(initial, options) {
  const operations = new Map();
  const isOwn = (prototype) => !String(prototype.constructor).includes("[native code]");
  for (const prototype of prototypesOf(initial).filter(isOwn)) {
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(prototype))) {
      if (typeof value === "function" && name !== "constructor" && !name.startsWith("_")) {
        operations.set(name, { name, access: "change", ...parseParameters(initial[name]) });
      }
    }
  }

  for (const [option, access] of Object.entries(ACCESS_BY_OPTION)) {
    for (const name of options[option] ?? []) {
      if (!operations.has(name)) {
        throw new Mistake(`\`${option}\` lists ${name}, which is no method of the model`);
      }
      operations.get(name).access = access;
    }
  }
  return operations;
}

/** Reads the names in `book(room, guest)` or `book({ room, guest })` from the source of a method. */
function parseParameters(method) {
  const source = String(method).replace(/\/\*.*?\*\/|\/\/[^\n]*|"[^"]*"|'[^']*'/gs, "");
  const list = source.slice(source.indexOf("(") + 1).trimStart();
  const isDestructured = list.startsWith("{");

  const parameters = [""];
  let depth = 0;
  for (const letter of isDestructured ? list.slice(1) : list) {
    depth += Number("([{".includes(letter)) - Number(")]}".includes(letter));
    if (depth < 0) {
      break;
    }
    if (depth === 0 && letter === ",") {
      parameters.push("");
    } else {
      parameters[parameters.length - 1] += letter;
    }
  }

  const nameOf = (parameter) => /^\s*([\p{ID_Continue}$]+)/u.exec(parameter)?.[1] ?? "value";
  return { parameters: parameters.filter((parameter) => parameter.trim()).map(nameOf), isDestructured };
}

/** JavaScript accepts any arguments, so a value that does not fit would give a wrong answer silently. */
function toArguments({ parameters, isDestructured }, value) {
  if (value === null) {
    return parameters.length === 1 && !isDestructured ? [null] : [];
  }

  const names = kindOf(value) === "Object" ? Object.keys(value) : undefined;
  if (isDestructured && names) {
    return [value];
  }
  if (names?.length > 0 && names.every((name) => parameters.includes(name))) {
    return parameters.map((name) => value[name]);
  }
  if (parameters.length === 1 && !isDestructured) {
    return [value];
  }
  throw new Mistake(`its argument does not fit the parameters (${parameters.join(", ")})`);
}

export function choose(options) {
  return Run.current().choose([...options]);
}

export function answered(...path) {
  return Run.current().answered(path);
}

export function requireThat(condition) {
  Run.current().requireThat(condition);
}

/** Ends a method early. The run remembers why, in case the model catches this. */
const STOP = Symbol("the end of an operation");

/** The runs of a method in one step. Each repeats the choices of the one before, except the last. */
class Run {
  static #current;

  neededPath;
  isRefused = false;
  #parts;
  #choices = [];
  #chosenCount = 0;

  constructor(parts) {
    this.#parts = parts;
  }

  static current() {
    if (Run.#current === undefined) {
      throw new Error("choose(), answered() and requireThat() work only in the operations of a model");
    }
    return Run.#current;
  }

  perform(method) {
    Run.#current = this;
    try {
      return method();
    } catch (error) {
      if (error !== STOP) {
        throw error;
      }
    } finally {
      Run.#current = undefined;
    }
  }

  choose(options) {
    this.requireThat(options.length > 0);
    if (this.#chosenCount === this.#choices.length) {
      this.#choices.push({ position: 0, count: options.length });
    }
    return options[this.#choices[this.#chosenCount++].position];
  }

  answered(path) {
    const part = this.#parts.find((known) => stringifyJson(known.path) === stringifyJson(path));
    if (part === undefined) {
      this.neededPath ??= path;
      throw STOP;
    }
    return structuredClone(part.value);
  }

  requireThat(condition) {
    if (!condition) {
      this.isRefused = true;
      throw STOP;
    }
  }

  /** Moves the last choice that has options left to its next one. False if there is none. */
  advance() {
    this.isRefused = false;
    this.#chosenCount = 0;
    while (this.#choices.length > 0) {
      const { position, count } = this.#choices.pop();
      if (position + 1 < count) {
        this.#choices.push({ position: position + 1, count });
        return true;
      }
    }
    return false;
  }
}

// States
//
// A saved value is a string, a boolean, null, or an array that begins with a tag: ["number", "1.5"],
// ["bigint", "7"], ["undefined"], ["same", index] for an object that occurred before, or
// [kind, class, content, fields].

const BASE_CLASSES = { Object, Array, Map, Set, Date };

// Each step begins with a new copy of the state, so an object that is captured twice is a global one.
const capturedObjects = new WeakSet();

function addClass(classes, added) {
  if ((classes.get(added.name) ?? added) !== added) {
    throw new Mistake(`two classes in the state have the name ${added.name}`);
  }
  classes.set(added.name, added);
}

/** Turns one state into its text, which is the same for equal states, and into its saved form. */
class StateCapture {
  #classes;
  #learnsClasses;
  #seen = new Map();

  constructor(classes, { learnsClasses = false } = {}) {
    this.#classes = classes;
    this.#learnsClasses = learnsClasses;
  }

  capture(state) {
    const { text, saved } = this.#visit(state, "this");

    for (const [object, { place }] of this.#seen) {
      if (capturedObjects.has(object)) {
        throw uncapturable(place, "it is a global object, which all keys share; store a copy or a string");
      }
      capturedObjects.add(object);
    }
    return { state: text, saved: JSON.stringify(saved) };
  }

  describe(value) {
    return this.#visit(value, "this").text;
  }

  #visit(value, place) {
    if (Object(value) !== value) {
      return capturePrimitive(value, place);
    }

    const earlier = this.#seen.get(value);
    if (earlier !== undefined) {
      return { text: `<same as ${shortPlace(earlier.place)}>`, saved: ["same", earlier.index] };
    }
    this.#seen.set(value, { place, index: this.#seen.size });

    const kind = kindOf(value);
    const className = this.#className(value, kind, place);
    const content = this.#visitContent(value, kind, place);
    const fields = this.#visitFields(value, kind, place);

    const inner = [...content, ...fields].map((part) => part.text).join(", ");
    const saved = [kind, className, content.map((part) => part.saved), fields.map((field) => field.saved)];
    if (place === "this" && kind === "Object" && className !== kind) {
      return { text: inner || "(empty)", saved };
    }
    if (className === "Array" || className === "Object") {
      return { text: className === "Array" ? `[${inner}]` : `{${inner}}`, saved };
    }
    return { text: `${className ?? ""}(${inner})`, saved };
  }

  /** The name by which any process of the model finds the class; null for an object without one. */
  #className(value, kind, place) {
    if (!Object.hasOwn(BASE_CLASSES, kind)) {
      throw uncapturable(place, `a ${kind} is no array, object, Map, Set or Date; keep only data in a model`);
    }

    const prototype = Object.getPrototypeOf(value);
    if (prototype === null || prototype === BASE_CLASSES[kind].prototype) {
      return prototype && kind;
    }
    if (hasPrivateMembers(value)) {
      throw uncapturable(place, "its class has members that begin with #; begin their names with _");
    }

    const ownClass = prototype.constructor;
    if (this.#learnsClasses) {
      addClass(this.#classes, ownClass);
    }
    if (this.#classes.get(ownClass.name)?.prototype !== prototype) {
      throw uncapturable(place, `its class is new; pass \`classes: [${ownClass.name}]\` to serveModel`);
    }
    return ownClass.name;
  }

  #visitContent(value, kind, place) {
    if (kind === "Array") {
      const visitItem = (index) => (index in value ? this.#visit(value[index], `${place}[${index}]`) : HOLE);
      return Array.from(Array.prototype.keys.call(value), visitItem);
    }
    if (kind === "Set") {
      const members = sortByText([...Set.prototype.values.call(value)], (member) => member);
      return members.map((member, index) => this.#visit(member, `${place}{${index}}`));
    }
    if (kind === "Map") {
      const entries = sortByText([...Map.prototype.entries.call(value)], ([key]) => key);
      return entries.map((entry, index) => this.#visitEntry(entry, index, place));
    }
    return kind === "Date" ? [capturePrimitive(value.getTime(), place)] : [];
  }

  #visitEntry(entry, index, place) {
    const key = this.#visit(entry[0], `${place}{${index}}`);
    const item = this.#visit(entry[1], `${place}[${key.text}]`);
    return { text: `${key.text} => ${item.text}`, saved: [key.saved, item.saved] };
  }

  #visitFields(value, kind, place) {
    const isContent = (name) => kind === "Array" && /^(length|0|[1-9]\d*)$/.test(String(name));
    const names = Reflect.ownKeys(value).filter((name) => !isContent(name));

    for (const name of names) {
      const property = Object.getOwnPropertyDescriptor(value, name);
      if (typeof name === "symbol" || !property.enumerable || !("value" in property)) {
        throw uncapturable(`${place}.${String(name)}`, "it is no plain field; keep only data in a model");
      }
    }

    return names.sort().map((name) => {
      const label = /^[\w$]+$/.test(name) ? name : JSON.stringify(name);
      const field = this.#visit(value[name], `${place}.${label}`);
      return { text: `${label}=${field.text}`, saved: [name, field.saved] };
    });
  }
}

/** A missing item of an array, which methods such as `forEach` tell from `undefined`. */
const HOLE = { text: "<hole>", saved: ["hole"] };

function capturePrimitive(value, place) {
  if (typeof value === "symbol") {
    throw uncapturable(place, "it is a symbol; use a string");
  }
  if (value === null || typeof value === "string" || typeof value === "boolean") {
    return { text: JSON.stringify(value), saved: value };
  }

  const digits = Object.is(value, -0) ? "-0" : String(value);
  return { text: typeof value === "bigint" ? `${digits}n` : digits, saved: [typeof value, digits] };
}

function sortByText(items, keyOf) {
  const textOf = (key) =>
    Object(key) === key ? inspect(key, { depth: 8, sorted: true }) : `${typeof key} ${String(key)}`;
  const labelled = items.map((item) => ({ item, text: textOf(keyOf(item)) }));
  labelled.sort((one, other) => Number(one.text > other.text) - Number(one.text < other.text));
  return labelled.map(({ item }) => item);
}

function shortPlace(place) {
  return place.replace(/^this\./, "");
}

function uncapturable(place, why) {
  return new Mistake(`the state in \`${shortPlace(place)}\` cannot be captured: ${why}`);
}

/** Creates states from their saved form, without running any code of the model. */
class StateRestorer {
  #classes;
  #isReversed;
  #objects;

  constructor(classes, { isReversed }) {
    this.#classes = classes;
    this.#isReversed = isReversed;
  }

  restore(saved) {
    this.#objects = [];
    return this.#build(JSON.parse(saved));
  }

  #build(saved) {
    if (!Array.isArray(saved)) {
      return saved;
    }

    const [tag, detail] = saved;
    switch (tag) {
      case "undefined":
        return undefined;
      case "number":
        return Number(detail);
      case "bigint":
        return BigInt(detail);
      case "same":
        return this.#objects[detail];
      default:
        return this.#buildObject(saved);
    }
  }

  #buildObject([kind, className, content, fields]) {
    const object = new BASE_CLASSES[kind]();
    this.#objects.push(object);
    this.#fill(object, kind, content);

    const built = fields.map(([name, field]) => [name, this.#build(field)]);
    for (const [name, value] of this.#arrange(built)) {
      // An assignment would treat `__proto__` as the prototype.
      Object.defineProperty(object, name, { value, writable: true, enumerable: true, configurable: true });
    }

    // This comes last, because a subclass may have given `set` or `add` another meaning.
    if (className !== kind) {
      Object.setPrototypeOf(object, className === null ? null : this.#classes.get(className).prototype);
    }
    return object;
  }

  #fill(object, kind, content) {
    if (kind === "Array") {
      object.length = content.length;
      for (const [index, item] of content.entries()) {
        if (!Array.isArray(item) || item[0] !== "hole") {
          object[index] = this.#build(item);
        }
      }
    } else if (kind === "Set") {
      for (const member of this.#arrange(content.map((saved) => this.#build(saved)))) {
        object.add(member);
      }
    } else if (kind === "Map") {
      const entries = content.map(([key, item]) => [this.#build(key), this.#build(item)]);
      for (const [key, item] of this.#arrange(entries)) {
        object.set(key, item);
      }
    } else if (kind === "Date") {
      object.setTime(this.#build(content[0]));
    }
  }

  #arrange(items) {
    return this.#isReversed ? items.reverse() : items;
  }
}
