// The model that `models.rs` describes, in JavaScript, with the states that `states.rs` tries.

import { answered, choose, requireThat, serveModel } from "../../../../impls/support/adapter/templates/js/tribunal.mjs";

class Queue extends Array {}

class Cents {
  amount = 0n;
}

class Link {
  next = this;
}

class Unlisted {}

class Secretive {
  #count = 0;

  count() {
    return this.#count;
  }
}

const GLOBAL = {};

/** Each is made in a step of its own, so a change that is not captured is lost. */
const CHANGES = [
  (parts) => Object.assign(parts, { link: new Link(), date: new Date(5), holes: new Array(2) }),
  (parts) => Object.assign(parts, { members: new Set([parts.link, 1, "1"]), odd: [undefined, NaN, -0] }),
  (parts) => Object.assign(parts, { byLink: new Map([[parts.link, 1]]), bare: Object.create(null) }),
  (parts) => Object.assign(parts, { parsed: JSON.parse('{"__proto__": 1}') }),
  (parts) => parts.date.setTime(6),
  (parts) => parts.members.delete("1"),
];

const MISTAKES = {
  function: () => () => 1,
  class: () => new Unlisted(),
  global: () => GLOBAL,
  private: () => new Secretive(),
  static: () => Model.count++,
  rejection: () => void Promise.reject(new Error("nobody awaits this")),
};

class Model {
  static count = 0;

  queue = new Queue();
  total = new Cents();
  a = [];
  b = [];
  best = null;
  jobs = new Map();
  parts = {};

  put(job) {
    this.queue.push(job);
    return true;
  }

  take() {
    return this.queue.shift();
  }

  deposit(amount) {
    this.total.amount += BigInt(amount);
    return this.total.amount;
  }

  link() {
    this.b = this.a;
    return true;
  }

  add(item) {
    this.a.push(item);
    return true;
  }

  bid(amount) {
    if (this.best !== null && amount <= this.best) {
      return false;
    }
    this.best = amount;
    return true;
  }

  submit({ owner, job }) {
    const id = answered("id");
    requireThat(Number.isInteger(id) && !this.jobs.has(id));
    this.jobs.set(id, `${job} of ${owner}`);
    return { id };
  }

  claim() {
    const [id, job] = choose(this.jobs);
    this.jobs.delete(id);
    return job;
  }

  shout() {
    console.log("{}");
  }

  crash() {
    throw new Error("on purpose");
  }

  other() {
    return this.b;
  }

  ids() {
    return new Set(this.jobs.keys());
  }

  balance() {
    return this.total.amount;
  }

  backlog() {
    return 0;
  }

  change(number) {
    CHANGES[number](this.parts);
  }

  lost() {
    const { link, date, holes, members, odd, byLink, bare, parsed } = this.parts;
    const isKept = {
      link: link instanceof Link && link.next === link,
      date: date.getTime() === 6,
      holes: holes.length === 2 && !(0 in holes),
      members: members.size === 2 && members.has(link) && members.has(1),
      odd: [undefined, NaN, -0].every((value, index) => Object.is(odd[index], value)),
      byLink: byLink.get(link) === 1,
      bare: !("toString" in bare),
      parsed: Object.hasOwn(parsed, "__proto__"),
    };
    return Object.keys(isKept).filter((name) => !isKept[name]);
  }

  keep(mistake) {
    this.parts.kept = MISTAKES[mistake]();
  }

  oldest() {
    return [...this.jobs.keys()][0];
  }

  rounded() {
    return 2 ** 53 + 1;
  }
}

function* client(random, name) {
  const answer = yield ["put", [name, random.below(1_000_000)]];
  yield ["put", answer];
}

serveModel({
  model: Model,
  client,
  reads: ["other", "ids"],
  staleReads: ["balance"],
  eventually: ["backlog"],
  classes: [Link, Secretive],
});
