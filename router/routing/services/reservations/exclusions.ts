import { createHash } from "node:crypto";
import { type Exclusion, exclusionCodec, noBytes, type TxnOp } from "#proto";
import { type Cancel, type Clock, Waiters } from "#runtime";
import type { RpcHandler } from "#transport";
import type { TxnIntent } from "../../core/txn.ts";
import type { InKeyspace } from "../../core/txn-request.ts";

/** Limit of the transactions that one router holds back. Further ones pass. */
export const heldMax = 4_096;

interface Active extends Exclusion {
  readonly cancel: Cancel;
  /** The transactions that are held back. */
  readonly held: Waiters;
}

/** Names a key in the queue. The hash is strong, so that a token cannot reserve the keys of another. */
export function digestOf({ key, keyspace }: InKeyspace<{ readonly key: Uint8Array }>, own: string): string {
  const hash = createHash("sha256").update(`${keyspace ?? own}/`);
  return hash.update(key).digest().toString("base64", 0, 15);
}

/**
 * The exclusive reservations that this router knows of. It holds back the transactions that would invalidate
 * their reads, because a client that always wins never conflicts, and so never joins the queue (R89). They
 * wait here, where they hold no lock that the reservation's commit could need.
 */
export class Exclusions {
  readonly #clock: Clock;
  readonly #byId = new Map<string, Active>();
  readonly #byKey = new Map<string, Active>();
  #held = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether no key is reserved. */
  get isEmpty(): boolean {
    return this.#byKey.size === 0;
  }

  /**
   * Serves `reservationMethods.exclude`.
   * @throws ProtocolError
   */
  readonly serve: RpcHandler = (_from, body, reply) => {
    this.set(exclusionCodec.decode(body));
    reply(noBytes);
  };

  set(exclusion: Exclusion): void {
    const { id, keys, ttlMs } = exclusion;
    this.#end(id);
    if (keys.length === 0) return;
    const active: Active = {
      ...exclusion,
      held: new Waiters(this.#clock),
      cancel: this.#clock.after(ttlMs, () => this.#end(id)),
    };
    this.#byId.set(id, active);
    for (const key of keys) this.#byKey.set(key, active);
  }

  /**
   * Calls `run` with the remaining timeout, at once unless the transaction compares the revision of a
   * reserved key and writes it. It then waits for that one reservation, and for at most half of its timeout.
   */
  pass(intent: TxnIntent, run: (intent: TxnIntent) => void): void {
    const { timeoutMs } = intent;
    const exclusion = this.isEmpty || this.#held >= heldMax ? undefined : this.#exclusionOf(intent);
    if (exclusion === undefined) return run(intent);
    const startMs = this.#clock.nowMs();
    this.#hold(exclusion, timeoutMs / 2, () =>
      run({ ...intent, timeoutMs: Math.max(1, Math.floor(startMs + timeoutMs - this.#clock.nowMs())) }),
    );
  }

  /**
   * Holds back operations that write a reserved key, for that one reservation. The writes of the Redis API
   * compare no revision, but a stream of them would starve a script.
   * @param resume - called later, and only if the result is true
   */
  holdsWrites(keyspace: string, ops: readonly TxnOp[], resume: () => void): boolean {
    if (this.isEmpty || this.#held >= heldMax) return false;
    for (const op of ops) {
      const exclusion =
        op.kind === "get" || op.kind === "mark" ? undefined : this.#byKey.get(digestOf(op, keyspace));
      if (exclusion === undefined) continue;
      this.#hold(exclusion, exclusion.ttlMs, resume);
      return true;
    }
    return false;
  }

  #hold(exclusion: Active, msMax: number, run: () => void): void {
    this.#held += 1;
    exclusion.held.add(msMax, () => {
      this.#held -= 1;
      run();
    });
  }

  close(): void {
    for (const id of [...this.#byId.keys()]) this.#end(id);
  }

  #exclusionOf({ txn, keyspace }: TxnIntent): Active | undefined {
    const compared = txn.if.filter(({ kind }) => kind === "revision").map((one) => digestOf(one, keyspace));
    const reserved = new Set(compared.filter((key) => this.#byKey.has(key)));
    if (reserved.size === 0) return undefined;
    const written = txn.then.filter(({ kind }) => kind !== "get").map((one) => digestOf(one, keyspace));
    const key = written.find((one) => reserved.has(one));
    return key === undefined ? undefined : this.#byKey.get(key);
  }

  #end(id: string): void {
    const exclusion = this.#byId.get(id);
    if (exclusion === undefined) return;
    exclusion.cancel();
    this.#byId.delete(id);
    for (const key of exclusion.keys) if (this.#byKey.get(key) === exclusion) this.#byKey.delete(key);
    exclusion.held.release();
  }
}
