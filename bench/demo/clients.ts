import { setTimeout as delay } from "node:timers/promises";
import { type Kvorum, KvorumError } from "#client";
// Not `#sim`, which would put the whole simulator and its mutants into the package.
import { type Call, type CallResponse, checkRegister, History, isRead } from "#sim/checker";

/** The pause between two calls of one client, which avoids overload. */
const pauseMs = 5;

export interface Findings {
  readonly acknowledged: number;
  readonly failed: number;
  /** Acknowledged writes that are missing. */
  readonly lost: number;
  /** Writes that were applied more than once. */
  readonly twice: number;
  readonly operations: number;
  /** One line for each key whose history is not linearizable. */
  readonly violations: readonly string[];
}

/** Clients that write, read and increment keys continuously, and record every result. */
export class Clients {
  readonly #history = new History();
  readonly #servers: readonly Kvorum[];
  readonly #keys: readonly string[];
  #working: Promise<unknown> = Promise.resolve();
  #isOver = false;
  #values = 0;

  /**
   * @param servers - clients of the cluster, each with a different first node
   * @param keys - each gets three clients: two update its value, and one increments a counter in the same
   *   shard
   */
  constructor(servers: readonly Kvorum[], keys: readonly string[]) {
    this.#servers = servers;
    this.#keys = keys;
  }

  get count(): number {
    return 3 * this.#keys.length;
  }

  start(): void {
    const works = this.#keys.flatMap((key, at) => [
      this.#repeat(at, (kv, clientName) => this.#change(kv, clientName, key)),
      this.#repeat(at + 1, (kv, clientName) => this.#change(kv, clientName, key)),
      this.#repeat(at + 2, (kv, clientName) => this.#add(kv, clientName, counterOf(key))),
    ]);
    this.#working = Promise.all(works);
  }

  /** Resolves once no call is in flight. */
  async stop(): Promise<void> {
    this.#isOver = true;
    await this.#working;
  }

  /** The longest wait for a write, counting only the time after `sinceMs`. */
  longestWaitMs(sinceMs: number): number {
    const waits = this.#history.operations.map(({ call, called, returned }) =>
      isRead(call) || returned === undefined ? 0 : returned.ms - Math.max(called.ms, sinceMs),
    );
    return waits.reduce((longest, ms) => Math.max(longest, ms), 0);
  }

  /** Reads every key again through every node, then checks the history. */
  async findings(): Promise<Findings> {
    let [lost, twice] = [0, 0];
    for (const key of this.#keys) {
      for (const [at, kv] of this.#servers.entries()) {
        const values = [key, counterOf(key)].map((name) => this.#get(kv, `final read ${at}`, name));
        const [value, total] = await Promise.all(values);
        // The reads through the other nodes are checked as part of the history.
        if (at > 0) continue;
        const surplus = Number(textIn(total)) - this.#revisionsOf(counterOf(key)).length;
        lost +=
          this.#revisionsOf(key).filter((revision) => revision > revisionIn(value)).length +
          Math.max(0, -surplus);
        twice += Math.max(0, surplus - this.#inDoubt(counterOf(key)));
      }
    }
    const { operations, registers } = this.#history;
    const count = (...kinds: readonly CallResponse["kind"][]): number =>
      operations.filter(({ response }) => response !== undefined && kinds.includes(response.kind)).length;
    return {
      acknowledged: count("put", "counted"),
      failed: count("unknown", "notApplied", "noResponse"),
      lost,
      twice,
      operations: operations.length,
      violations: registers.flatMap((key) => {
        const verdict = checkRegister(this.#history.of(key));
        return verdict.ok ? [] : [`${key}: ${verdict.undecided ? "undecided: " : ""}${verdict.why}`];
      }),
    };
  }

  async #repeat(at: number, work: (kv: Kvorum, clientName: string) => Promise<unknown>): Promise<void> {
    const kv = this.#servers[at % this.#servers.length];
    if (kv === undefined) throw new RangeError("clients need nodes");
    while (!this.#isOver) {
      await work(kv, `client ${at}`);
      await delay(pauseMs);
    }
  }

  /** Reads the key and updates it with compare-and-swap. */
  async #change(kv: Kvorum, clientName: string, key: string): Promise<void> {
    const found = await this.#get(kv, clientName, key);
    if (found === undefined) return;
    const revision = found.kind === "found" ? found.revision : 0;
    this.#values += 1;
    const value = `value ${this.#values}`;
    await this.#note(clientName, key, { kind: "put", value, condition: { match: [revision] } }, async () => {
      const done = await kv.put(key, value, { ifRevision: revision });
      return done.ok
        ? { kind: "put", revision: done.revision }
        : { kind: "conditionFailed", revision: done.current };
    });
  }

  async #add(kv: Kvorum, clientName: string, key: string): Promise<void> {
    await this.#note(clientName, key, { kind: "increment", by: 1 }, async () => {
      const { value, revision } = await kv.increment(key);
      return { kind: "counted", value, revision };
    });
  }

  /** @returns undefined if the read failed */
  async #get(
    kv: Kvorum,
    clientName: string,
    key: string,
  ): Promise<Extract<CallResponse, { kind: "found" | "absent" }> | undefined> {
    const response = await this.#note(clientName, key, { kind: "get" }, async () => {
      const entry = await kv.get(key);
      return entry === null
        ? { kind: "absent" }
        : { kind: "found", revision: entry.revision, value: String(entry.value) };
    });
    return response.kind === "found" || response.kind === "absent" ? response : undefined;
  }

  async #note(
    clientName: string,
    key: string,
    call: Call,
    send: () => Promise<CallResponse>,
  ): Promise<CallResponse> {
    const operation = this.#history.begin(clientName, nameOf(key), call, performance.now());
    const response = await send().catch((error: unknown): CallResponse => {
      if (!KvorumError.is(error)) throw error;
      if (isRead(call)) return { kind: "noResponse" };
      return { kind: error.outcome === "not_applied" ? "notApplied" : "unknown" };
    });
    this.#history.end(operation, response, performance.now());
    return response;
  }

  #inDoubt(key: string): number {
    return this.#history.of(nameOf(key)).filter(({ response }) => response?.kind === "unknown").length;
  }

  /** The revisions of the acknowledged writes. */
  #revisionsOf(key: string): readonly number[] {
    const responses = this.#history.of(nameOf(key)).map(({ response }) => response);
    return responses.flatMap((response) =>
      response?.kind === "put" || response?.kind === "counted" ? response.revision : [],
    );
  }
}

function revisionIn(seen: CallResponse | undefined): number {
  return seen?.kind === "found" ? seen.revision : 0;
}

function textIn(seen: CallResponse | undefined): string {
  return seen?.kind === "found" ? seen.value : "";
}

/** The hash tag puts the counter into the key's shard. */
function counterOf(key: string): string {
  return `{${key}}count`;
}

/**
 * Removes the hash tag. A history treats keys with the same tag as one register, but no transaction joins
 * these.
 */
function nameOf(key: string): string {
  return key.replaceAll(/[{}]/g, "");
}
