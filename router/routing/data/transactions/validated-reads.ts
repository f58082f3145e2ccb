import { compareHolds, latin1Of, type TxnOpResult, txnItems, txnReadBytesMax } from "#proto";
import { invariant } from "#runtime";
import type { Context } from "../../core/calls/call.ts";
import type { InFlightPermit } from "../../core/calls/in-flight.ts";
import { ReadCall } from "../../core/calls/read-call.ts";
import type { Served, TxnOutcome } from "../../core/outcome.ts";
import { type Procedure, wait } from "../../core/procedure.ts";
import type { KeyspaceRoutes } from "../../core/routes/route-map.ts";
import type { TxnIntent } from "../../core/txn.ts";
import { type InKeyspace, isReadOnly } from "../../core/txn-request.ts";
import { confirmReads, type Reading } from "./confirm-reads.ts";

/** Limit of the distinct keys. Each takes two requests, and a part takes all keys of its shard in one. */
export const validatedKeysMax = 32;
const linearizable = { consistency: "linearizable" } as const;

interface Source {
  readonly keyspace: KeyspaceRoutes;
  readonly key: Uint8Array;
}

/** The rounds of one transaction. */
interface Attempt {
  readonly sources: ReadonlyMap<string, Source>;
  readonly deadlineMs: number;
  /** Holds the size of the values read. */
  readonly permit: InFlightPermit;
  /** The requests that its reads have sent. */
  requests: number;
}

/** The reading of each key, by `nameOf`. */
type Readings = ReadonlyMap<string, Reading & Served>;

/**
 * Runs a read-only transaction without a log entry or a lock (ADR 58). It reads every key, and after the last
 * response confirms that none has changed (R88).
 */
export class ValidatedReads {
  /** A field, so that a mutant can replace it. */
  confirm: typeof confirmReads = confirmReads;
  readonly #context: Context;

  constructor(context: Context) {
    this.#context = context;
  }

  /** @returns the keys to read, or undefined if the transaction needs the log */
  sourcesOf({ keyspace: own, txn }: TxnIntent): ReadonlyMap<string, Source> | undefined {
    if (!isReadOnly(txn) || (txn.counts?.length ?? 0) > 0) return undefined;
    const sources = new Map<string, Source>();
    for (const item of txnItems(txn)) {
      const keyspace = this.#context.cache.keyspace(item.keyspace ?? own);
      // Reads do not report the marks that `unmodified` compares.
      if (keyspace === undefined || item.kind === "unmodified") return undefined;
      if (sources.set(nameOf(item, own), { keyspace, key: item.key }).size > validatedKeysMax)
        return undefined;
    }
    return sources;
  }

  /** @returns undefined if a key has changed, a read has failed, or the values exceed a limit */
  *run(
    intent: TxnIntent,
    sources: ReadonlyMap<string, Source>,
    deadlineMs: number,
  ): Procedure<TxnOutcome | undefined> {
    const permit = this.#context.inFlight.join(0, intent.requester);
    const attempt = { sources, deadlineMs, permit, requests: 0 };
    const outcome = yield* this.#readTwice(intent, attempt);
    attempt.permit.release();
    return outcome;
  }

  *#readTwice({ keyspace: own, txn }: TxnIntent, attempt: Attempt): Procedure<TxnOutcome | undefined> {
    const { sources } = attempt;
    const first = yield* this.#readAll(attempt);
    if (first === undefined) return undefined;
    const storedAt = (item: InKeyspace<{ key: Uint8Array }>) => readingIn(first, nameOf(item, own)).stored;
    const succeeded = txn.if.every((one) => one.kind !== "unmodified" && compareHolds(one, storedAt(one)));
    const values = (succeeded ? txn.then : txn.else).map(storedAt);
    const readBytes = values.reduce((sum, stored) => sum + (stored?.value.length ?? 0), 0);
    if (readBytes > txnReadBytesMax) return undefined;
    // A failed condition without a second branch is decided by the one read that shows it.
    const needsValidation = sources.size > 1 && (succeeded || values.length > 0);
    if (needsValidation && !(yield* this.#areCurrent(first, attempt))) return undefined;
    const results = values.map(
      (stored): TxnOpResult => (stored === undefined ? { kind: "absent" } : { kind: "found", stored }),
    );
    const [firstName = ""] = sources.keys();
    const { shard, servedBy } = readingIn(first, firstName);
    const attempts = attempt.requests;
    return { kind: "applied", succeeded, results, replayed: false, shard, servedBy, attempts };
  }

  /**
   * A read carries its value even for a condition, and the value is held while other reads wait (R41).
   * @returns undefined as soon as a read fails, or the values exceed the read limit or the router's memory
   */
  #readAll(attempt: Attempt): Procedure<Readings | undefined> {
    const { sources, permit } = attempt;
    let readings: Map<string, Reading & Served> | undefined = new Map();
    return wait((done) => {
      for (const name of sources.keys()) {
        this.#read(attempt, name, (reading) => {
          if (readings === undefined) return;
          if (reading === undefined || !this.#hold(permit, reading.stored?.value.length ?? 0)) {
            readings = undefined;
            return done(undefined);
          }
          readings.set(name, reading);
          if (readings.size === sources.size) done(readings);
        });
      }
    });
  }

  #hold(permit: InFlightPermit, bytes: number): boolean {
    return permit.bytes + bytes <= txnReadBytesMax && this.#context.inFlight.grow(permit, bytes);
  }

  /** The values of this round are only compared, so they are not held. */
  #areCurrent(first: Readings, attempt: Attempt): Procedure<boolean> {
    return wait((done) => this.confirm(first, (name, onRead) => this.#read(attempt, name, onRead), done));
  }

  /** @param done - receives undefined if the read fails, or if no time is left for it */
  #read(attempt: Attempt, name: string, done: (reading: (Reading & Served) | undefined) => void): void {
    const context = this.#context;
    const source = attempt.sources.get(name);
    invariant(source !== undefined, "only keys of the transaction are read");
    const timeoutMs = attempt.deadlineMs - context.clock.nowMs();
    if (timeoutMs <= 0) return done(undefined);
    const permit = context.inFlight.join(0, attempt.permit);
    new ReadCall(context, source.keyspace, source.key, linearizable, timeoutMs, permit, (outcome) => {
      attempt.requests += outcome.attempts;
      done(outcome.kind === "failed" ? undefined : outcome);
    }).advance();
  }
}

function nameOf({ keyspace, key }: InKeyspace<{ key: Uint8Array }>, own: string): string {
  return `${keyspace ?? own}/${latin1Of(key)}`;
}

function readingIn(readings: Readings, name: string): Reading & Served {
  const reading = readings.get(name);
  invariant(reading !== undefined, "a round reads every key of the transaction");
  return reading;
}
