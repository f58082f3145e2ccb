/** Applications whose invariants span shards and keyspaces. @module */
import type { Procedure } from "#router/routing";
import type { Verdict } from "../../checker/linearizability.ts";
import {
  type StoreCall,
  type StoreCondition,
  type StoreTxnOp,
  unconditional,
} from "../../checker/store/history.ts";
import { checkListAppends } from "../../checker/store/list-append.ts";
import { pickOne, pickSome, weighted } from "../choices.ts";
import { isWithin, prefixRange, spreadNames } from "./names.ts";
import { revisionIn, Scenario, valueIn } from "./scenario.ts";
import type { StoreClient } from "./store-client.ts";

/** Transactions that append to lists and read them. */
export class Lists extends Scenario {
  readonly name = "lists";
  readonly keys: readonly string[] = spreadNames("list", 6);

  *act(client: StoreClient): Procedure {
    const { random } = client;
    if (random.chance(0.25)) {
      yield* client.read(this, pickOne(random, this.keys));
      return;
    }
    const ops = Array.from({ length: 1 + random.below(4) }, (): StoreTxnOp => {
      const key = pickOne(random, this.keys);
      return random.chance(0.4)
        ? { kind: "get", key }
        : { kind: "append", key, value: `${client.unique()} ` };
    });
    yield* client.run(this, unconditional(...ops));
  }

  override check(): Verdict {
    return checkListAppends(this.operations);
  }
}

/** Transfers between accounts that start at 0, by increments or by compare-and-swap. */
export class Bank extends Scenario {
  readonly name = "bank";
  readonly keys: readonly string[] = spreadNames("account", 5);

  *act(client: StoreClient): Procedure {
    const amount = 1 + client.random.below(1000);
    const moves = pickSome(client.random, this.keys, 2).map((key, i) => ({
      key,
      by: i === 0 ? -amount : amount,
    }));
    const kind = weighted(client.random, { increment: 3, swap: 2, audit: 1, census: 2 });
    if (kind === "census") yield* client.run(this, this.#census());
    if (kind === "audit") yield* client.run(this, this.readAll());
    if (kind === "increment")
      yield* client.run(
        this,
        unconditional(...moves.map((move) => ({ kind: "increment" as const, ...move }))),
      );
    if (kind !== "swap") return;
    const conditions: StoreCondition[] = [];
    const ops: StoreTxnOp[] = [];
    for (const { key, by } of moves) {
      const read = yield* client.read(this, key);
      if (read === undefined) return;
      conditions.push({ kind: "revision", key, revision: revisionIn(read) });
      ops.push({ kind: "put", key, value: String(Number(valueIn(read) ?? 0) + by) });
    }
    yield* client.run(this, { if: conditions, then: ops, else: [] });
  }

  /**
   * Accounts are never deleted, so this count soon always holds, unless a shard counts only part of its range
   * (R46).
   */
  #census(): StoreCall {
    const range = prefixRange("hash:account/");
    const own = this.keys.filter((key) => isWithin(key, range));
    const ops = own.slice(0, 1).map((key) => ({ kind: "get" as const, key }));
    return { if: [{ kind: "count", ...range, count: own.length }], then: ops, else: [] };
  }

  protected override flaw(values: readonly (string | undefined)[]): string | undefined {
    const total = values.reduce((sum, value) => sum + Number(value ?? 0), 0);
    return total === 0 ? undefined : `the balances add up to ${total}, not to 0`;
  }
}

/**
 * At most one of several keys may exist. A client creates its key on the condition that the others are
 * absent, or that their ranges are empty. The transactions write different keys, so write skew or a phantom
 * would admit two.
 */
export class Reservations extends Scenario {
  readonly name = "reservations";
  readonly keys: readonly string[] = spreadNames("seat", 5);
  readonly #ranges = ["hash:seat/", "range:!seat/", "range:áseat/"].map(prefixRange);

  *act(client: StoreClient): Procedure {
    const { random } = client;
    const key = pickOne(random, this.keys);
    const conditions: StoreCondition[] = random.chance(0.4)
      ? pickSome(random, this.keys, this.keys.length).map((other) => ({
          kind: "exists",
          key: other,
          exists: false,
        }))
      : this.#ranges.map((range) => ({ kind: "count", ...range, count: 0 }));
    const ops = [{ kind: "put", key, value: client.unique() } as const];
    const outcome = yield* client.run(this, { if: conditions, then: ops, else: [] });
    if (random.chance(0.3)) yield* client.run(this, this.readAll());
    // The holder of the seat may have lost its connection, so the others sometimes free it.
    const isHolder = outcome.kind !== "applied" || outcome.held;
    const range = pickOne(random, this.#ranges);
    const freed = isHolder ? [key] : this.keys.filter((other) => isWithin(other, range));
    yield* client.run(this, unconditional(...freed.map((name) => ({ kind: "delete" as const, key: name }))));
  }

  protected override flaw(values: readonly (string | undefined)[]): string | undefined {
    const taken = values.filter((value) => value !== undefined).length;
    return taken <= 1 ? undefined : `${taken} keys exist, although each was created only if no other did`;
  }
}

/**
 * Writes 1, 2, 3, … to its keys in turn, each after the previous write has been acknowledged. No transaction
 * spans shards, so only real time orders the writes, and every snapshot must show a prefix of them (R54).
 */
export class OrderedWriter extends Scenario {
  readonly name = "ordered writer";
  readonly keys: readonly string[] = spreadNames("step", 4);
  #next = 1;

  *act(client: StoreClient): Procedure {
    const [number, { length }] = [this.#next, this.keys];
    const key = this.keys[number % length] ?? "";
    // The condition keeps a late copy of a write of unknown outcome from undoing a later write.
    const condition: StoreCondition =
      number <= length
        ? { kind: "exists", key, exists: false }
        : { kind: "value", key, value: String(number - length) };
    const ops = [{ kind: "put", key, value: String(number) } as const];
    const outcome = yield* client.run(this, { if: [condition], then: ops, else: [] });
    if (outcome.kind === "applied") this.#next = Math.max(this.#next, number + 1);
  }

  override flawAtTime(): undefined {
    return undefined;
  }

  protected override flaw(values: readonly (string | undefined)[]): string | undefined {
    const numbers = values.map((value) => Number(value ?? 0));
    const last = Math.max(...numbers);
    const missing = numbers.map((_, i) => last - i).find((number) => number > 0 && !numbers.includes(number));
    return missing === undefined
      ? undefined
      : `write ${last} is visible, but the earlier write ${missing} is not`;
  }
}
