// The types of `tribunal.mjs`, for TypeScript and for editors.

/** The outcome of an operation. */
export type Outcome =
  /** It took effect. The value is what a read returned. */
  | readonly ["ok", unknown?]
  /** It never takes effect. There is no reason for a normal answer, such as a cas that found another value. */
  | readonly ["fail", (string | Error | null)?]
  /** Unknown: it may have taken effect, or may do so later. */
  | readonly ["info", (string | Error | null)?];

/** The client of a system. Each of Tribunal's clients has one connection, and one operation at a time. */
export interface Driver<Connection> {
  /** An exception counts as "fail", since nothing was sent. */
  connect(address: string): Connection | Promise<Connection>;
  /** Sends one operation, once. An exception counts as "info", except `Failed` and `Unreadable`. */
  perform(connection: Connection, f: string, key: unknown, value: unknown): Outcome | Promise<Outcome>;
  /** Is also called after every "info" and `Failed`. */
  close?(connection: Connection): unknown;
}

/** Answers Tribunal's requests to a driver until there are no more, and then ends the program. */
export function serveDriver<Connection>(driver: Driver<Connection>): Promise<never>;

/** The operation never takes effect, and the connection is useless now. The next operation opens a new one. */
export class Failed extends Error {}

/** A whole answer has the wrong shape. The run is then unknown, because "info" would hide the server's mistake. */
export class Unreadable extends Error {
  constructor(answer: unknown);
}

/** The addresses of all nodes by their names, from the first `connect` on. */
export const nodes: Readonly<Record<string, string>>;

/** Random choices that `--seed` repeats. */
export interface Random {
  /** A number from 0 up to, but without, 1. */
  fraction(): number;
  /** A whole number from 0 up to, but without, the limit. */
  below(limit: number): number;
  choice<T>(options: readonly T[]): T;
}

/** Yields the operations of one visit. `yield` returns the answer, or null if there was none. */
export type Client = (random: Random, name: string) => Generator<readonly [string, unknown?], void, unknown>;

type MethodName<State> = {
  [Name in keyof State]: State[Name] extends (...values: never[]) => unknown ? Name : never;
}[keyof State];

export interface Model<State> {
  /** One key. Each method is an operation, unless its name begins with `_`. */
  model: new () => State;
  client?: Client;
  /** The operations that change nothing. Those without parameters are also final reads. */
  reads?: readonly MethodName<State>[];
  /** The reads that an earlier state may answer. */
  staleReads?: readonly MethodName<State>[];
  /** The reads that are sent only after the heal, and repeated until they are right. */
  eventually?: readonly MethodName<State>[];
  /** The classes of objects that operations add to the state. */
  classes?: readonly (new (
    ...values: never[]
  ) => object)[];
}

/** Clients whose operations only a checker judges. `reads` are the final reads. */
export interface ClientsOnly {
  model?: undefined;
  client: Client;
  reads?: readonly string[];
}

/** Answers Tribunal's requests to a model until there are no more, and then ends the program. */
export function serveModel<State extends object>(options: Model<State> | ClientsOnly): Promise<never>;

/** Returns any one of the options. The operation runs once for each of them. */
export function choose<T>(options: Iterable<T>): T;

/** Returns the server's answer, or its part with this path; null if there is no such part. */
export function answered(...path: (string | number)[]): unknown;

/** Refuses the answer, or the choice, unless the condition holds. */
export function requireThat(condition: unknown): asserts condition;

/** Like `JSON.parse`, but a whole number beyond 2^53 is a bigint, and NaN and Infinity are numbers. */
export function parseJson(text: string): unknown;

/** Like `JSON.stringify`, but also for a bigint, NaN, Infinity and a Map. Throws rather than lose something. */
export function stringifyJson(value: unknown): string;

/** Parses a value that the system has stored as JSON. A damaged one stays a text, so that the checker sees it. */
export function parseStored(text: string): unknown;

/** Yields the complete lines of a stream, such as a socket. */
export function readLines(stream: AsyncIterable<Uint8Array>): AsyncGenerator<string, void, undefined>;
