// A model in TypeScript. `.ci/languages` checks its types, and `states.rs` runs it.

import type { Client, Driver } from "../../../../impls/support/adapter/templates/js/tribunal.mjs";
import * as tribunal from "../../../../impls/support/adapter/templates/js/tribunal.mjs";

class Seats {
  held = new Map<number, string>();

  hold(seat: number, customer: string): boolean {
    if (!this.held.has(seat)) {
      this.held.set(seat, customer);
    }
    return this.held.get(seat) === customer;
  }

  release(): { seat: number; stamp: number } {
    const seat = tribunal.choose(this.held.keys());
    const stamp = tribunal.answered("stamp");
    tribunal.requireThat(typeof stamp === "number");
    this.held.delete(seat);
    return { seat, stamp };
  }

  taken(): Set<number> {
    return new Set(this.held.keys());
  }
}

const client: Client = function* (random, name) {
  yield ["hold", { seat: random.choice([1, 2]), customer: name }];
  yield ["taken"];
};

export const driver: Driver<string> = {
  connect: async (address) => tribunal.nodes.n1 ?? address,
  async perform(address, _f, _key, value) {
    if (address === "") {
      throw new tribunal.Failed("no leader");
    }
    return ["ok", tribunal.parseJson(tribunal.stringifyJson(value))];
  },
};

export function mistakesThatTheTypesRefuse(): void {
  // @ts-expect-error: there is no such outcome
  tribunal.serveDriver({ ...driver, perform: () => ["done", 1] });
  // @ts-expect-error: `held` is no method
  tribunal.serveModel({ model: Seats, reads: ["held"] });
}

// The types and the module must have the same names.
const declared: Record<keyof typeof tribunal, null> = {
  Failed: null,
  Unreadable: null,
  answered: null,
  choose: null,
  nodes: null,
  parseJson: null,
  parseStored: null,
  readLines: null,
  requireThat: null,
  serveDriver: null,
  serveModel: null,
  stringifyJson: null,
};
if (Object.keys(declared).join() !== Object.keys(tribunal).join()) {
  throw new Error(`the module exports ${Object.keys(tribunal)}`);
}

tribunal.serveModel({ model: Seats, client, reads: ["taken"] });
