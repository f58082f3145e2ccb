import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { type Attempt, escapeKey, keyspaceRow, metaTags } from "#proto";
import type { Engine, OverlayBatch } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { legacySessionsRange } from "../../store/owned-rows.ts";
import { allRows } from "../../store/ranges.ts";
import { routerSessionsRange } from "../../store/state-rows.ts";
import { testDescriptor, writeRows } from "../../testing/replica-fixture.ts";
import type { Effect } from "./effect.ts";
import { hashOfKey, pageSequences } from "./page.ts";
import { keepMicros, RouterSessionTable } from "./sessions.ts";

const sessions = ["00000000000000a1", "00000000000000b2"] as const;
const group = testDescriptor.id;
const keyHash = 77;

/** A session table over its own engine. */
class Replica {
  readonly engine: Engine = openMemory(new MemoryDisk());
  attempts: RouterSessionTable = new RouterSessionTable(group);

  write(run: (tx: OverlayBatch) => void): void {
    writeRows(this.engine, run);
  }

  checkpoint(): void {
    this.write((tx) => this.attempts.checkpoint(tx, testDescriptor));
  }

  reload(): void {
    this.attempts = new RouterSessionTable(group);
    this.attempts.load(this.engine, testDescriptor);
  }

  rows(): string[] {
    return [...allRows(this.engine, routerSessionsRange(group))].map((pair) =>
      pair.map((bytes) => Buffer.from(bytes).toString("hex")).join(),
    );
  }
}

const attempt = (part: Partial<Attempt> = {}): Attempt => ({
  session: sessions[0],
  sequence: 1,
  lowestUnanswered: 0,
  deadlineMicros: 1000,
  ...part,
});
const put = (revision: number): Effect => ({ kind: "put", revision });

describe("a session record", () => {
  it("holds the effect until the write is acknowledged; then duplicates are always rejected (R23)", () => {
    const { attempts } = new Replica();
    attempts.record(attempt({ sequence: 5 }), keyHash, put(50));
    attempts.record(attempt({ sequence: 6, lowestUnanswered: 5 }), keyHash, put(60));
    expect(attempts.find(attempt({ sequence: 5 }), keyHash)).toEqual({ kind: "applied", effect: put(50) });
    expect(attempts.find(attempt({ sequence: 4 }), keyHash)).toEqual({ kind: "answered" });
    expect(attempts.find(attempt({ sequence: 7 }), keyHash)).toBeUndefined();
    expect(attempts.find(attempt({ sequence: 5 }), keyHash + 1)).toEqual({ kind: "reused" });
    expect(attempts.find(attempt({ session: sessions[1], sequence: 4 }), keyHash)).toBeUndefined();
  });

  it("keeps a transaction's response across a restart and a copy to another shard (R23)", () => {
    const r = new Replica();
    const effects = [1, 2, 3].map((sequence): Effect => {
      const answer = new TextEncoder().encode(`answer ${sequence}`);
      return { kind: "evaluated", revision: sequence, response: answer, replayed: sequence === 2 };
    });
    for (const [i, effect] of effects.entries())
      r.attempts.record(attempt({ sequence: i + 1, lowestUnanswered: i }), keyHash, effect);
    r.checkpoint();
    r.reload();
    const other = new RouterSessionTable(group + 1);
    other.absorb(r.attempts);
    for (const attempts of [r.attempts, other]) {
      expect(attempts.find(attempt({ sequence: 1 }), keyHash)).toEqual({ kind: "answered" });
      for (const sequence of [2, 3]) {
        const effect = effects[sequence - 1];
        expect(attempts.find(attempt({ sequence }), keyHash)).toEqual({ kind: "applied", effect });
      }
    }
  });

  it("costs one row while writes are acknowledged, however many there were", () => {
    const r = new Replica();
    for (let sequence = 1; sequence <= 10_000; sequence++)
      r.attempts.record(attempt({ sequence, lowestUnanswered: sequence - 3 }), keyHash, put(sequence));
    r.checkpoint();
    expect(r.rows()).toHaveLength(1);
    expect(r.rows()[0]?.length).toBeLessThan(300);
  });

  it("a session with many unacknowledged writes is not rewritten completely for each (R13)", () => {
    const r = new Replica();
    for (let sequence = 0; sequence < 50_000; sequence++)
      r.attempts.record(attempt({ sequence }), keyHash, put(sequence));
    r.checkpoint();
    expect(r.rows()).toHaveLength(Math.ceil(50_000 / pageSequences));
    let bytes = 0;
    r.write((tx) => {
      r.attempts.record(attempt({ sequence: 50_001 }), keyHash, put(50_001));
      r.attempts.checkpoint(tx, testDescriptor);
      bytes = tx.bytes;
    });
    expect(bytes).toBeLessThan(2_000);
    r.attempts.record(attempt({ sequence: 50_002, lowestUnanswered: 50_002 }), keyHash, put(50_002));
    r.checkpoint();
    expect(r.rows()).toHaveLength(1);
  });

  it("is dropped 10 min after its session's latest deadline, and not before (R23, R24)", () => {
    const { attempts } = new Replica();
    attempts.record(attempt({ deadlineMicros: 5000 }), keyHash, put(1));
    attempts.record(attempt({ sequence: 900, deadlineMicros: 2000 }), keyHash, put(2));
    attempts.prune(keepMicros + 5000);
    expect(attempts.find(attempt(), keyHash)).toEqual({ kind: "applied", effect: put(1) });
    attempts.prune(keepMicros + 5001);
    expect(attempts.find(attempt(), keyHash)).toBeUndefined();
    expect(attempts.find(attempt({ sequence: 900 }), keyHash)).toBeUndefined();
  });
});

describe("two merged shards", () => {
  it("have the same state after a restart, even if the merge changed only a deadline (R38)", () => {
    const rows = [false, true].map((restarts) => {
      const r = new Replica();
      const source = new RouterSessionTable(group + 1);
      source.record(attempt({ sequence: 5, deadlineMicros: 500 }), keyHash, put(1));
      r.attempts.record(
        attempt({ sequence: 10, lowestUnanswered: 10, deadlineMicros: 100 }),
        keyHash,
        put(2),
      );
      r.attempts.absorb(source);
      r.checkpoint();
      if (restarts) r.reload();
      r.attempts.record(
        attempt({ sequence: 11, lowestUnanswered: 11, deadlineMicros: 200 }),
        keyHash,
        put(3),
      );
      r.checkpoint();
      return r.rows();
    });
    expect(rows[0]).toEqual(rows[1]);
  });
});

// Comparison with a model that drops nothing

type Step =
  | {
      readonly kind: "record";
      readonly session: number;
      readonly ahead: number;
      readonly answers: number;
      readonly timeMicros: number;
      /** In the neighbour's key range. */
      readonly isNext: boolean;
    }
  | { readonly kind: "forget" | "checkpoint" | "reload"; readonly moveMicros: number }
  | { readonly kind: "exchange" };

const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 12,
    arbitrary: fc.record({
      kind: fc.constant("record" as const),
      session: fc.nat({ max: 1 }),
      // Skips pages, which arrive late.
      ahead: fc.oneof(fc.nat({ max: 3 }), fc.nat({ max: 3 * pageSequences })),
      answers: fc.oneof(fc.constant(0), fc.nat({ max: 2 * pageSequences })),
      timeMicros: fc.nat({ max: 60 }),
      isNext: fc.boolean(),
    }),
  },
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constantFrom("forget" as const, "checkpoint" as const, "reload" as const),
      moveMicros: fc.constantFrom(0, 1, keepMicros),
    }),
  },
  { weight: 1, arbitrary: fc.constant({ kind: "exchange" as const }) },
);

it("rows depend only on the entries, and a duplicate is never applied (R22, R23, R38)", async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60, size: "max" }), (steps) => {
      const steady = new Replica();
      const other = new Replica();
      const neighbour = new RouterSessionTable(group + 1);
      const applied = new Map<string, { readonly attempt: Attempt; readonly effect: Effect }>();
      const watermarks = [0, 0];
      const next = [1, 1];
      let clockMicros = 1;
      for (const now of steps) {
        if (now.kind === "record") {
          const { session } = now;
          const sequence = next[session]! + now.ahead;
          // A skipped sequence number may be sent late.
          next[session] = now.ahead % 2 === 0 ? sequence + 1 : next[session]! + 1;
          watermarks[session] = Math.max(
            watermarks[session]!,
            Math.min(watermarks[session]! + now.answers, sequence),
          );
          const made = attempt({
            session: sessions[session]!,
            sequence,
            lowestUnanswered: watermarks[session]!,
            deadlineMicros: clockMicros + now.timeMicros,
          });
          const holders = now.isNext ? [neighbour] : [steady.attempts, other.attempts];
          if (sequence < watermarks[session]! || applied.has(`${made.session}/${sequence}`)) continue;
          clockMicros += 1;
          const effect = put(clockMicros);
          applied.set(`${made.session}/${sequence}`, { attempt: made, effect });
          for (const attempts of holders) attempts.record(made, keyHash, effect);
        } else if (now.kind === "exchange") {
          // A split copies all sessions; a merge brings them back with their later records.
          for (const { attempts } of [steady, other]) attempts.absorb(neighbour);
          neighbour.absorb(steady.attempts);
        } else {
          clockMicros += now.moveMicros;
          if (now.kind === "forget") {
            for (const { attempts } of [steady, other]) attempts.prune(clockMicros);
            neighbour.prune(clockMicros);
          } else other.checkpoint();
          if (now.kind === "reload") other.reload();
        }
      }
      for (const { attempts } of [steady, other]) attempts.absorb(neighbour);
      for (const { attempt: made, effect } of applied.values()) {
        for (const { attempts } of [steady, other]) {
          const known = attempts.find(made, keyHash);
          const isAnswered =
            made.sequence < watermarks[sessions.indexOf(made.session as (typeof sessions)[0])]!;
          const isOld = clockMicros > made.deadlineMicros;
          if (known === undefined) expect(isOld).toBe(true);
          if (known === undefined && !isAnswered)
            expect(clockMicros).toBeGreaterThan(made.deadlineMicros + keepMicros);
          if (known?.kind === "answered") expect(isAnswered).toBe(true);
          if (known?.kind === "applied") expect(known.effect).toEqual(effect);
          expect(known?.kind).not.toBe("reused");
        }
      }
      for (const replica of [steady, other]) replica.checkpoint();
      expect(other.rows()).toEqual(steady.rows());
      const rows = steady.rows();
      steady.reload();
      steady.attempts.prune(clockMicros);
      other.attempts.prune(clockMicros);
      for (const replica of [steady, other]) replica.checkpoint();
      expect(steady.rows()).toEqual(other.rows());
      expect(steady.rows().length).toBeLessThanOrEqual(rows.length);
    }),
    { numRuns: 500 },
  );
});

describe("legacy session rows", () => {
  const formerRow = (key: string, session: string, sequence: number): Uint8Array => {
    const rest = Buffer.alloc(14);
    rest.write(session, 0, "hex");
    rest.writeUIntBE(sequence, 8, 6);
    return keyspaceRow(
      metaTags.shardDedup,
      testDescriptor.keyspace,
      Buffer.concat([escapeKey(Buffer.from(key)), rest]),
    );
  };
  const formerValue = (kind: number, deadlineMicros: number, revision: number): Uint8Array => {
    const value = Buffer.alloc(17);
    value[0] = kind;
    value.writeDoubleBE(deadlineMicros, 1);
    value.writeDoubleBE(revision, 9);
    return value;
  };

  it("are loaded, and deleted in slices across restarts (R13, R23)", () => {
    const r = new Replica();
    const effects: Effect[] = [
      put(4),
      { kind: "deleted", deleted: true, revision: 5 },
      { kind: "deleted", deleted: false, revision: 6 },
      { kind: "rejected", reason: "precondition_failed", revision: 0 },
    ];
    const count = 1000;
    const keyOf = (i: number): string => `b\0${i}`;
    r.write((tx) => {
      for (let i = 0; i < count; i++) {
        const revision = effects[i % 4]!.revision;
        tx.put(
          "meta",
          formerRow(keyOf(i), sessions[i % 2]!, 40 * i),
          formerValue(1 + (i % 4), 900 + i, revision),
        );
      }
    });
    const former = (): number => [...allRows(r.engine, legacySessionsRange(testDescriptor))].length;
    for (let rounds = 0; former() > 0; rounds++) {
      expect(rounds).toBeLessThan(10);
      r.reload();
      for (let i = 0; i < count; i++) {
        const hash = hashOfKey(testDescriptor.keyspace, Buffer.from(keyOf(i)));
        const known = r.attempts.find(attempt({ session: sessions[i % 2]!, sequence: 40 * i }), hash);
        expect(known).toEqual({ kind: "applied", effect: effects[i % 4] });
      }
      const before = former();
      r.checkpoint();
      expect(before - former()).toBeLessThanOrEqual(256);
    }
  });
});
