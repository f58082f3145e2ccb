import type { BehindRange, Kvorum } from "#client";
import { Violation } from "../../checker/violation.ts";
import type { FocusedRun } from "../run.ts";

/** A plain watch of keys in three shards, the middle one of which fails. Each key is written once. */
export class Watcher {
  behind: readonly BehindRange[] = [];
  readonly #run: FocusedRun;
  readonly #kv: Kvorum;
  readonly #delivered = new Set<string>();
  readonly #acknowledged: string[] = [];
  #written = 0;
  #token: string | undefined;
  #connection = new AbortController();
  #following: Promise<void> = Promise.resolve();

  constructor(run: FocusedRun, kv: Kvorum) {
    this.#run = run;
    this.#kv = kv;
  }

  get isOpen(): boolean {
    return this.#token !== undefined;
  }

  /** Describes the acknowledged writes that it has not received; undefined if there are none. */
  missing(): string | undefined {
    const keys = this.#acknowledged.filter((key) => !this.#delivered.has(key));
    return keys.length === 0 ? undefined : `${keys.join(", ")} not delivered`;
  }

  /** Writes a new key in the shard of `prefix`. */
  async write(prefix: "c/" | "d/" | "z/"): Promise<true> {
    const key = `${prefix}w/${++this.#written}`;
    await this.#kv.put(key, "1");
    this.#acknowledged.push(key);
    return true;
  }

  /** Starts the watch, or replaces it by one that resumes from its last token. */
  connect(): void {
    this.close();
    const connection = new AbortController();
    this.#connection = connection;
    this.#following = this.#following
      .then(() => this.#follow(connection.signal))
      .catch((error: unknown) => {
        if (!connection.signal.aborted) this.#run.fail(new Violation("a watch continues", `${error}`));
      });
    this.#run.requestTurn();
  }

  close(): void {
    this.#connection.abort();
  }

  async #follow(signal: AbortSignal): Promise<void> {
    const ranges = ["c/w/", "d/w/", "z/w/"].map((prefix) => ({ prefix }));
    const onBehind = (behind: readonly BehindRange[]): void => {
      this.behind = behind;
    };
    const options = { from: this.#token, onCompacted: "throw", onBehind, signal } as const;
    for await (const change of this.#kv.watch(ranges, options)) {
      this.#token = change.token;
      if (change.type !== "put") continue;
      const { key } = change.entry;
      if (this.#delivered.has(key)) throw new Error(`${key} was delivered twice`);
      this.#delivered.add(key);
    }
  }
}
