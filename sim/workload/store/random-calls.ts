import type { Procedure } from "#router/routing";
import type { Random } from "#runtime";
import {
  appliedOps,
  type StoreCondition,
  type StoreTxnOp,
  unconditional,
} from "../../checker/store/history.ts";
import { pickOne, pickSome, weighted } from "../choices.ts";
import { isWithin, type NameRange, prefixRange } from "./names.ts";
import { Scenario } from "./scenario.ts";
import type { StoreClient } from "./store-client.ts";

/** The second range crosses the middle of its keyspace, which is a shard boundary. */
const ranges: readonly NameRange[] = [
  prefixRange("hash:mix/"),
  { start: "range:~", end: "range:¢" },
  prefixRange("hash:mix/{t}"),
];

/** Short enough to end while a key is locked. */
const ttlsMs = [5, 20, 60, 300] as const;

/** Arbitrary transactions, plain writes, expiries, reads and scans, all on a few keys. */
export class RandomCalls extends Scenario {
  readonly name = "random calls";
  readonly keys: readonly string[] = [
    "hash:mix/a",
    "hash:mix/b",
    "hash:mix/{t}1",
    "hash:mix/{t}2",
    "range:~a",
    "range:¡a",
    "range:¡b",
  ];

  *act(client: StoreClient): Procedure {
    const { random } = client;
    const key = pickOne(random, this.keys);
    const kind = weighted(random, { transaction: 8, write: 4, reads: 4, readAll: 1 });
    if (kind === "write") yield* client.run(this, unconditional(this.#write(client, key)));
    if (kind === "readAll") yield* client.run(this, this.readAll());
    if (kind === "reads") yield* this.observe(client);
    if (kind !== "transaction") return;
    const ops = (count: number): StoreTxnOp[] =>
      pickSome(random, this.keys, count).map((name) => this.#op(client, name));
    yield* client.run(this, {
      if: Array.from({ length: random.below(3) }, () => this.#condition(random)),
      then: ops(1 + random.below(4)),
      else: ops(random.below(3)),
    });
  }

  /** Reads in quick succession can find one part of a transaction finished and another not (R45). */
  *observe(client: StoreClient): Procedure {
    const { random } = client;
    if (random.chance(0.5)) for (const key of pickSome(random, this.keys, 4)) yield* client.read(this, key);
    else for (const range of pickSome(random, ranges, 3)) yield* client.scan(this, range);
  }

  #write(client: StoreClient, key: string): StoreTxnOp {
    const { random } = client;
    if (random.chance(0.25)) return { kind: "delete", key };
    const ttl = random.chance(0.3) ? { ttlMs: pickOne(random, ttlsMs) } : {};
    return { kind: "put", key, value: client.unique(), ...ttl };
  }

  /** Some operations fail, which must abort the operations on all other shards. */
  #op(client: StoreClient, key: string): StoreTxnOp {
    switch (weighted(client.random, { write: 10, get: 6, create: 1, touch: 1 })) {
      case "get":
        return { kind: "get", key };
      case "create":
        return { kind: "put", key, value: client.unique(), condition: { noneMatch: "any" } };
      case "touch":
        return { kind: "touch", key, ttlMs: pickOne(client.random, ttlsMs) };
      default:
        return this.#write(client, key);
    }
  }

  /** Conditions describe the latest known state, so that many of them hold. */
  #condition(random: Random): StoreCondition {
    const key = pickOne(random, this.keys);
    const kind = weighted(random, { revision: 1, exists: 1, count: 1 });
    if (kind === "revision") return { kind, key, revision: this.#latestRevision(key) };
    if (kind === "exists") return { kind, key, exists: this.#latestRevision(key) > 0 };
    const range = pickOne(random, ranges);
    const count = this.keys.filter((name) => isWithin(name, range) && this.#latestRevision(name) > 0).length;
    return { kind, ...range, count };
  }

  /** @returns 0 if the key was last seen absent */
  #latestRevision(key: string): number {
    for (const operation of this.operations.slice(-40).reverse()) {
      const { result } = appliedOps(operation).findLast(({ op }) => op.key === key) ?? {};
      if (result !== undefined)
        return result.kind === "deleted" || !("revision" in result) ? 0 : result.revision;
    }
    return 0;
  }
}
