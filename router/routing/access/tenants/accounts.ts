import type { Random } from "#runtime";
import type { ClosureRoutes } from "../../core/admission/standby-gate.ts";
import { Account, type Principal } from "./account.ts";
import { ClockWait } from "./clock-wait.ts";
import type { Sharing } from "./sharing.ts";

/** Token names come and go, so idle accounts are dropped when there are this many. */
const accountsMax = 4_096;

/** The accounts of one process, by principal. All its listeners share them. */
export class Accounts {
  readonly #byName = new Map<string, Account>();
  /** Consecutive requests usually have one token, so the last lookup is cached. */
  #last: Account | undefined;
  readonly sharing: Sharing | undefined;
  readonly #random: Random | undefined;
  readonly #routes: ClosureRoutes | undefined;
  readonly #clockWait: ClockWait | undefined;

  /** @param random - samples the addresses of clients; by default, seeded by each principal's name */
  constructor(sharing?: Sharing, random?: Random, routes?: ClosureRoutes) {
    this.#routes = routes;
    this.#random = random;
    this.sharing = sharing;
    this.#clockWait = sharing && new ClockWait(sharing.clock);
  }

  of({ name }: Principal): Account {
    if (this.#last?.name === name) return this.#last;
    let account = this.#byName.get(name);
    if (account === undefined) {
      if (this.#byName.size >= accountsMax) this.#dropIdle();
      account = new Account(name, this.sharing, this.#random, this.#routes, this.#clockWait);
      this.#byName.set(name, account);
    }
    this.#last = account;
    return account;
  }

  #dropIdle(): void {
    for (const [name, { inFlight, limiter }] of this.#byName)
      if (inFlight === 0 && limiter === undefined) this.#byName.delete(name);
  }

  all(): Iterable<Account> {
    return this.#byName.values();
  }
}
