import type { Procedure, TxnOutcome } from "#router/routing";
import type { Verdict } from "../../checker/linearizability.ts";
import { type StoreTxnOp, unconditional } from "../../checker/store/history.ts";
import { pickOne, pickSome, weighted } from "../choices.ts";
import { keyspaces } from "../store/names.ts";
import { Scenario } from "../store/scenario.ts";
import type { StoreClient } from "../store/store-client.ts";
import { requestOf } from "../store/translation.ts";
import type { PastPlan } from "./plan.ts";

/** The prefix of the keys that an undo covers, and the author whose changes it reverts. */
export const documents = "doc/";
export const badAuthor = "bad";

const documentsOf = (keyspace: string): string[] => [0, 1, 2, 3].map((i) => `${keyspace}:${documents}${i}`);
const notes = keyspaces.map((keyspace) => `${keyspace}:note`);
const ttlsMs = [20, 300, 2000] as const;

/**
 * Two authors write documents: alone, together, with a key outside their prefix, and several times in one
 * batch. An undo writes these keys too, so they are checked against the ledger and not the clients' history.
 */
export class Edits extends Scenario {
  readonly name = "edits";
  readonly keys: readonly string[] = [...keyspaces.flatMap(documentsOf), ...notes];
  readonly #paddingBytes: number;

  constructor({ keepBytes = 0 }: PastPlan) {
    super();
    // The version of a renewal keeps a smaller value, and would need no search (ADR 46).
    this.#paddingBytes = Math.max(128, keepBytes / 16);
  }

  *act(client: StoreClient): Procedure {
    const { random, context } = client;
    const own = documentsOf(pickOne(random, keyspaces));
    const key = pickOne(random, own);
    const kind = weighted(random, { alone: 4, together: 3, outside: 1, batch: 2 });
    const names = {
      alone: [key],
      together: pickSome(random, own, 2 + random.below(2)),
      outside: [key, pickOne(random, notes)],
      batch: [key, key, key],
    }[kind];
    const { keyspace, txn } = requestOf(unconditional(...names.map((name) => this.#op(client, name))));
    const intent = {
      keyspace,
      txn: kind === "batch" ? { ...txn, mode: "independent" as const } : txn,
      attribution: { by: random.chance(0.6) ? badAuthor : "good", action: "" },
      timeoutMs: context.plan.timeoutMs,
    };
    yield* client.send<TxnOutcome>(`edit ${names.join(" ")}`, ({ router }, done) =>
      router.execute(intent, done),
    );
  }

  override check(): Verdict {
    return { ok: true };
  }

  #op(client: StoreClient, key: string): StoreTxnOp {
    const { random } = client;
    // An undo counts a key as outside its prefix even if the operation on it had no effect.
    const kind = notes.includes(key)
      ? "put"
      : weighted(random, { put: 6, putWithTtl: 2, delete: 2, touch: 1 });
    if (kind === "delete") return { kind, key };
    if (kind === "touch") return { kind, key, ttlMs: pickOne(random, ttlsMs) };
    const ttl = kind === "put" ? {} : { ttlMs: pickOne(random, ttlsMs) };
    return { kind: "put", key, value: client.unique().padEnd(this.#paddingBytes, "."), ...ttl };
  }
}
