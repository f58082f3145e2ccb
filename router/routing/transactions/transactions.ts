import {
  type Code,
  commitStepsSince,
  encodeTxn,
  inRange,
  stepOptionsSince,
  systemKeyspace,
  txnKeys,
} from "#proto";
import { invariant } from "#runtime";
import type { Context } from "../calls/call.ts";
import { type Responded, WriteCall } from "../calls/write-call.ts";
import { failureOf, type TxnOutcome, unexpectedResponse } from "../outcome.ts";
import { encodedIn, type KeyspaceRoutes } from "../routes/route-map.ts";
import { crossShardDetail, type TxnIntent } from "../txn.ts";
import { entryIdentityOf, identityOf } from "../write-identity.ts";
import { Completion } from "./completion.ts";
import { neutralKeyspace } from "./plan.ts";
import { isReadOnly } from "./request.ts";
import { coordinate } from "./scope.ts";
import { StepSender } from "./step-sender.ts";

/** Looks a keyspace up, and asks placement if the cache lacks it. */
export type KeyspaceLookup = (
  request: { readonly keyspace: string; readonly timeoutMs: number },
  start: (keyspace: KeyspaceRoutes, leftMs: number) => void,
  reject: (code: Code, detail: string) => void,
) => void;

/** A transaction that the router has admitted. The code that holds it must release its bytes. */
export interface Admitted {
  readonly intent: TxnIntent;
  /** The names of its keyspaces, and the routes of the first. */
  readonly names: readonly string[];
  readonly keyspace: KeyspaceRoutes;
  readonly timeoutMs: number;
  readonly bytes: number;
  /** False if keys in several shards must fail with `cross_shard`. */
  readonly maySpan: boolean;
  readonly done: (outcome: TxnOutcome) => void;
}

/** Runs a transaction as one entry if it has one shard and no range, and otherwise by two-phase commit. */
export class Transactions {
  readonly sender: StepSender;
  readonly #context: Context;
  readonly #clusterVersion: () => number;
  readonly #lookUp: KeyspaceLookup;

  constructor(context: Context, clusterVersion: () => number, lookUp: KeyspaceLookup) {
    this.sender = new StepSender(context);
    this.#context = context;
    this.#clusterVersion = clusterVersion;
    this.#lookUp = lookUp;
  }

  run(given: Admitted): void {
    const admitted = isReadOnly(given.intent.txn) ? withoutIdentity(given) : given;
    const { intent, keyspace, timeoutMs, bytes, done } = admitted;
    const context = this.#context;
    const deadlineMs = context.clock.nowMs() + timeoutMs;
    const { txn } = intent;
    if (admitted.names.length > 1 || (txn.counts?.length ?? 0) > 0)
      return this.#coordinate(admitted, deadlineMs);
    const [first] = txnKeys(txn);
    invariant(first !== undefined, "a transaction has at least one key");
    const key = encodedIn(keyspace, first);
    const shard = context.cache.lookup(keyspace, key)?.shard;
    let spans = false;
    const encoded = encodeTxn(txn, (userKey) => {
      if (userKey === first) return key;
      const other = encodedIn(keyspace, userKey);
      spans ||= shard !== undefined && !inRange(other, shard.start, shard.end);
      return other;
    });
    // If it cannot span, only the shard may reject it, because it may have applied the transaction before a
    // split.
    if (spans && this.#canSpan(admitted)) return this.#coordinate(admitted, deadlineMs);
    const operation = { kind: "txn", body: encoded, ...entryIdentityOf(intent, keyspace) } as const;
    const onResponse = (responded: Responded): void => this.#onResponse(admitted, key, deadlineMs, responded);
    new WriteCall(context, keyspace, key, operation, timeoutMs, bytes, done, onResponse).advance();
  }

  #canSpan({ intent, maySpan }: Admitted): boolean {
    return maySpan && intent.txn.mode !== "independent" && this.#clusterVersion() >= commitStepsSince;
  }

  /** Handles a response to the single entry that is no result: the shards are not as the cache had them. */
  #onResponse(admitted: Admitted, key: Uint8Array, deadlineMs: number, responded: Responded): void {
    const { intent, keyspace, bytes, done } = admitted;
    const { cache, inFlight, stats } = this.#context;
    const { kind: _, response, ...served } = responded;
    if (response.kind === "decided") {
      // The first request with this idempotency key spanned shards, which have since been merged.
      const home = { keyspace, key };
      const decision = { request: intent.txn, home, decided: response, served, deadlineMs };
      new Completion(this.#context, this.sender, decision, done).start();
    } else if (response.kind !== "cross_shard") {
      done(unexpectedResponse(stats, response.kind, served));
    } else if (this.#canSpan(admitted)) {
      inFlight.join(bytes);
      this.#coordinate(admitted, deadlineMs);
    } else {
      const detail = crossShardDetail(intent.txn, keyspace, cache);
      done({ ...failureOf(stats, "cross_shard", detail, served), outcome: "not_applied" });
    }
  }

  #coordinate(admitted: Admitted, deadlineMs: number): void {
    const { intent, names, bytes } = admitted;
    const { clock, inFlight, stats } = this.#context;
    const done = (outcome: TxnOutcome): void => {
      inFlight.leave(bytes);
      admitted.done(outcome);
    };
    const reject = (code: Code, detail: string): void =>
      done({ ...failureOf(stats, code, detail, { attempts: 0 }), outcome: "not_applied" });
    if (!this.#canSpan(admitted)) {
      const needed = `cluster version ${commitStepsSince}: upgrade every node and router`;
      return reject("cross_shard", `a transaction over ranges or several keyspaces needs ${needed}`);
    }
    stats.crossShardTxns++;
    const found = new Map<string, KeyspaceRoutes>();
    const routesOf = (name = intent.keyspace): KeyspaceRoutes => {
      const routes = found.get(name);
      invariant(routes !== undefined, "all keyspaces have been looked up");
      return routes;
    };
    const needsNeutral =
      names.length > 1 && !names.includes(systemKeyspace) && !names.includes(neutralKeyspace);
    const wanted = needsNeutral ? [...names, neutralKeyspace] : names;
    const next = (): void => {
      const keyspace = wanted[found.size];
      if (keyspace === undefined) {
        const txn = { request: intent.txn, names, routesOf };
        const hasOptions = this.#clusterVersion() >= stepOptionsSince;
        const spec = { txn, identity: identityOf(intent), deadlineMs, hasOptions };
        const through = { context: this.#context, sender: this.sender, clusterVersion: this.#clusterVersion };
        coordinate(through, spec, done);
        return;
      }
      const take = (routes: KeyspaceRoutes): void => {
        found.set(keyspace, routes);
        next();
      };
      this.#lookUp({ keyspace, timeoutMs: deadlineMs - clock.nowMs() }, take, reject);
    };
    next();
  }
}

/** Repeating a read is harmless, and a record of it would only shorten the retention of others (R69). */
function withoutIdentity(admitted: Admitted): Admitted {
  return { ...admitted, intent: { ...admitted.intent, id: undefined, client: undefined } };
}
