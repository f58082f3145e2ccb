import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import {
  dataKey,
  encodeNoop,
  type KvCommand,
  type PlainOperation,
  revisionOfRow,
  type WriteResult,
} from "#proto";
import { OverlayBatch } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { keepMicros } from "../dedup/sessions/sessions.ts";
import { ReplicaFixture, testCommand, testDescriptor } from "../testing/replica-fixture.ts";

/** One step of a run. The numbers select among what exists at that time. */
type Step =
  | { readonly kind: "entry"; readonly moveMicros: number; readonly commands: readonly Pick[] }
  | { readonly kind: "answer"; readonly pick: number }
  | { readonly kind: "reload" }
  | { readonly kind: "copy" };
/** A new command, or a duplicate of an earlier one, acknowledged or not. */
type Pick =
  | {
      readonly kind: "new";
      readonly session: number;
      readonly key: number;
      readonly operation: number;
      readonly timeMicros: number;
      readonly staleVersion: boolean;
    }
  | { readonly kind: "again"; readonly pick: number };

const natural = fc.nat({ max: 1000 });
const newCommand = fc.record({
  kind: fc.constant("new" as const),
  session: fc.nat({ max: 1 }),
  key: fc.nat({ max: 3 }),
  operation: fc.nat({ max: 5 }),
  timeMicros: fc.integer({ min: -20, max: 400 }),
  staleVersion: fc.nat({ max: 9 }).map((n) => n === 0),
});
const again = fc.record({ kind: fc.constant("again" as const), pick: natural });
const move = fc.oneof(
  { weight: 8, arbitrary: fc.integer({ min: -50, max: 200 }) },
  { weight: 1, arbitrary: fc.integer({ min: keepMicros - 200, max: keepMicros + 200 }) },
);
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 10,
    arbitrary: fc.record({
      kind: fc.constant("entry" as const),
      moveMicros: move,
      commands: fc.array(fc.oneof(newCommand, again), { maxLength: 5 }),
    }),
  },
  { weight: 5, arbitrary: fc.record({ kind: fc.constant("answer" as const), pick: natural }) },
  { weight: 1, arbitrary: fc.constant({ kind: "reload" as const }) },
  { weight: 1, arbitrary: fc.constant({ kind: "copy" as const }) },
);

const sessions = ["00000000000000a1", "00000000000000b2"];
const keys = ["b", "b\0", "bb", "c"].map((key) => Buffer.from(key));

/** The reference model. It forgets nothing and never applies an acknowledged duplicate. */
class Model {
  clock = 0;
  readonly present = new Map<string, number>();
  readonly recorded = new Map<string, WriteResult>();
  readonly answered = sessions.map(() => new Set<number>());
  readonly nextSequence = [1, 1];
  /** The highest `lowestUnanswered` of the applied commands. */
  readonly watermarks = [0, 0];
  readonly made: KvCommand[] = [];

  lowestUnanswered(session: number): number {
    let lowest = 1;
    while (this.answered[session]!.has(lowest)) lowest += 1;
    return lowest;
  }

  /** @returns all acceptable results */
  apply(command: KvCommand, stamp: number): WriteResult[] {
    const { attempt, key, operation, version } = command;
    const session = sessions.indexOf(attempt.session);
    const id = `${attempt.session}/${attempt.sequence}`;
    this.clock = Math.max(stamp, this.clock + 1);
    const late = this.clock > attempt.deadlineMicros;
    const before = this.recorded.get(id);
    // The caller already has an outcome, so this duplicate has no effect, whatever its response.
    if (attempt.sequence < this.watermarks[session]!)
      return late ? [{ kind: "unknown" }, { kind: "deadline" }] : [{ kind: "unknown" }];
    if (before !== undefined) {
      const forgettable = this.clock > attempt.deadlineMicros + keepMicros;
      return forgettable ? [before, { kind: "deadline" }] : [before];
    }
    if (late) return [{ kind: "deadline" }];
    if (version !== testDescriptor.epoch.version)
      return [{ kind: "epoch_mismatch", current: [testDescriptor] }];
    const result = this.#effect(key.toString(), operation as PlainOperation);
    this.recorded.set(id, result);
    this.watermarks[session] = Math.max(this.watermarks[session]!, attempt.lowestUnanswered);
    return [result];
  }

  #effect(key: string, operation: PlainOperation): WriteResult {
    const revision = this.present.get(key) ?? 0;
    const { match, noneMatch } = operation.condition ?? {};
    const fails =
      (match === "any" && revision === 0) ||
      (Array.isArray(match) && !match.includes(revision)) ||
      (noneMatch === "any" && revision !== 0);
    if (fails) return { kind: "rejected", reason: "precondition_failed", revision };
    if (operation.kind === "put") {
      this.present.set(key, this.clock);
      return { kind: "put", revision: this.clock };
    }
    this.present.delete(key);
    return { kind: "deleted", deleted: revision !== 0, revision: this.clock };
  }
}

function operationOf(choice: number, present: number): PlainOperation {
  const put = { kind: "put", value: Buffer.of(choice), contentType: "" } as const;
  const all: PlainOperation[] = [
    put,
    { ...put, condition: { noneMatch: "any" } },
    { ...put, condition: { match: [present] } },
    { kind: "delete" },
    { kind: "delete", condition: { match: "any" } },
    { ...put, condition: { match: [12345] } },
  ];
  return all[choice]!;
}

function commandOf(model: Model, pick: Pick): KvCommand | undefined {
  if (pick.kind === "again") return model.made[pick.pick % model.made.length];
  const { session, key, timeMicros, staleVersion } = pick;
  const command = testCommand({
    key: keys[key]!,
    version: staleVersion ? 2 : 3,
    operation: operationOf(pick.operation, model.present.get(keys[key]!.toString()) ?? 0),
    attempt: {
      session: sessions[session]!,
      sequence: model.nextSequence[session]!++,
      lowestUnanswered: model.lowestUnanswered(session),
      // Rounded, so that many are equal: their order must not depend on history.
      deadlineMicros: Math.max(0, Math.round((model.clock + timeMicros) / 100) * 100),
    },
  });
  model.made.push(command);
  return command;
}

/** A replica built from exactly the rows of a snapshot's ranges. */
function copyOf(replica: ReplicaFixture): ReplicaFixture {
  const copy = new ReplicaFixture(testDescriptor, openMemory(new MemoryDisk()));
  const tx = new OverlayBatch(copy.engine);
  for (const range of replica.machine.snapshotRanges()) {
    const { rows } = replica.engine.scan(range, { limit: 100_000 });
    for (let i = 0; i < rows.length; i += 2) tx.put(range.family, rows[i]!, rows[i + 1]!);
  }
  copy.engine.write(tx.batch, { sync: false }, () => {});
  copy.reload();
  return copy;
}

function expectRows(replica: ReplicaFixture, model: Model): void {
  for (const key of keys) {
    const row = replica.engine.get("data", dataKey(testDescriptor.keyspace, key));
    expect(revisionOfRow(row)).toBe(model.present.get(key.toString()) ?? 0);
  }
}

describe("a shard against a model that forgets nothing", () => {
  it("applies each write at most once, identically on every replica, across any reloads (R22, R23, R38)", async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 80, size: "max" }), (steps) => {
        const model = new Model();
        const steady = new ReplicaFixture();
        let other = new ReplicaFixture();
        let wall = 1000;
        for (const now of steps) {
          if (now.kind === "reload") other.reload();
          else if (now.kind === "copy") other = copyOf(steady);
          else if (now.kind === "answer") {
            const answered = model.made[now.pick % Math.max(1, model.made.length)];
            if (answered === undefined) continue;
            model.answered[sessions.indexOf(answered.attempt.session)]!.add(answered.attempt.sequence);
          } else {
            wall = Math.max(0, wall + now.moveMicros);
            const commands = now.commands.flatMap((pick) => commandOf(model, pick) ?? []);
            const results = steady.apply(wall, ...commands);
            expect(other.apply(wall, ...commands)).toEqual(results);
            for (const [i, command] of commands.entries()) {
              expect(model.apply(command, wall)).toContainEqual(results[i]!.result);
              expect(results[i]!.clockMicros).toBe(model.clock);
            }
          }
        }
        expectRows(steady, model);
        expect(other.machine.stateHash()).toBe(steady.machine.stateHash());
      }),
      { numRuns: 300 },
    );
  });

  it("the state hash covers rows, the clock and session records (R38)", () => {
    const replica = new ReplicaFixture();
    const hashes = new Set([replica.machine.stateHash()]);
    const note = () => hashes.add(replica.machine.stateHash());
    replica.apply(10, encodeNoop());
    note();
    replica.apply(20, testCommand());
    note();
    replica.apply(30, testCommand({ operation: { kind: "delete" }, attempt: { sequence: 2 } }));
    note();
    expect(hashes.size).toBe(4);
  });
});
