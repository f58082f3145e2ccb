import { Account, type Principal } from "./account.ts";

/** The accounts of one process, by principal. All its listeners share them. */
export class Accounts {
  readonly #byName = new Map<string, Account>();
  /** Consecutive requests usually have one token, so the last lookup is cached. */
  #last: Account | undefined;

  of({ name }: Principal): Account {
    if (this.#last?.name === name) return this.#last;
    let account = this.#byName.get(name);
    if (account === undefined) {
      account = new Account(name);
      this.#byName.set(name, account);
    }
    this.#last = account;
    return account;
  }

  all(): Iterable<Account> {
    return this.#byName.values();
  }
}
