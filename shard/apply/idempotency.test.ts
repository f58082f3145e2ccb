import fc from "fast-check";
import { describe, expect, it } from "vitest";
import {
  dataKey,
  decodeProgramAnswer,
  decodeValueRow,
  encodeProgram,
  encodeRequestLimits,
  encodeSplit,
  idInBatch,
  type KvCommand,
  type ProgramAnswer,
  programKeys,
  type SplitCommand,
  type Step,
} from "#proto";
import { OverlayBatch } from "#storage";
import { requestsRange } from "../store/owned-rows.ts";
import { allRows } from "../store/ranges.ts";
import { MachineRig, rigCommand, rigDescriptor } from "../testing/replica-fixture.ts";

const k = Buffer.from("k");
const l = Buffer.from("l");
const second = 1_000_000;
let sequence = 0;

const increment = (key: Uint8Array, by = 1): Step => ({ kind: "increment", key, by });

/** Sends it from a new router session. */
function request(id: string, ...steps: readonly Step[]): KvCommand {
  const program = { guards: [], steps, otherwise: [] };
  sequence += 1;
  return rigCommand({
    key: programKeys(program)[0]!,
    attempt: { sequence, lowestUnanswered: 0, deadlineMicros: 2 ** 52 },
    operation: { kind: "program", program: encodeProgram(program, (key) => key), id },
  });
}

/** A UUIDv7 for that time. `salt` distinguishes ids of the same millisecond. */
function uuid7(ms: number, salt = 0): string {
  const time = Math.floor(ms).toString(16).padStart(12, "0");
  return `${time.slice(0, 8)}-${time.slice(8)}-7000-8000-${salt.toString(16).padStart(12, "0")}`;
}

interface Told {
  readonly answer: ProgramAnswer;
  readonly replayed: boolean;
}

function ask(rig: MachineRig, stampMicros: number, command: KvCommand): Told {
  const result = rig.one(stampMicros, command);
  if (result?.kind !== "ran") throw new Error(`it was not run: ${result?.kind}`);
  return { answer: decodeProgramAnswer(result.answer), replayed: result.replayed };
}

function countAt(rig: MachineRig, key: Uint8Array): number {
  const row = rig.engine.get("data", dataKey(1, key));
  return row === undefined ? 0 : Number(Buffer.from(decodeValueRow(row).value).toString());
}

function recordsIn(rig: MachineRig): number {
  return [...allRows(rig.engine, requestsRange(rigDescriptor))].length;
}

const anew = { answer: { kind: "done" }, replayed: false };
const refused = (reason: string): Told =>
  ({ answer: { kind: "id_refused", reason }, replayed: false }) as Told;

describe("a request with an idempotency key", () => {
  it("is applied once, and every retry gets the first response, also after a restart", () => {
    const rig = new MachineRig();
    const first = ask(rig, 10, request("x", increment(k, 5)));
    expect(first).toMatchObject({ answer: { kind: "done", results: [{ value: 5 }] }, replayed: false });
    rig.reload();
    expect(ask(rig, 20, request("x", increment(k, 5)))).toEqual({ ...first, replayed: true });
    expect(countAt(rig, k)).toBe(5);
  });

  it("is not marked as a replay when its own router resends it", () => {
    const rig = new MachineRig();
    const command = request("x", increment(k));
    const first = rig.one(10, command);
    expect(rig.one(20, command)).toEqual(first);
    const repeated = request("x", increment(k));
    const replay = rig.one(30, repeated);
    expect(replay).toMatchObject({ replayed: true });
    expect(rig.one(40, repeated)).toEqual(replay);
  });

  it("is looked up before its conditions, and a failure is replayed too", () => {
    const rig = new MachineRig();
    const ifAbsent = request("x", {
      kind: "put",
      key: k,
      value: Buffer.from("1"),
      contentType: "",
      condition: { noneMatch: "any" },
    });
    const again = { ...ifAbsent, attempt: { ...ifAbsent.attempt, sequence: ++sequence } };
    const first = ask(rig, 10, ifAbsent);
    expect(ask(rig, 20, again)).toEqual({ ...first, replayed: true });
    const touch: Step = { kind: "touch", key: l, ttlMs: 10 };
    const absent = ask(rig, 30, request("y", touch));
    expect(absent).toMatchObject({ answer: { kind: "failed", reason: "not_found" } });
    rig.one(40, request("z", increment(l)));
    expect(ask(rig, 50, request("y", touch))).toEqual({ ...absent, replayed: true });
  });

  it("is bound to its first user key and to the first transaction that used it", () => {
    const rig = new MachineRig();
    ask(rig, 10, request("x", increment(k)));
    expect(ask(rig, 20, request("x", increment(k, 2)))).toEqual(refused("conflict"));
    expect(ask(rig, 30, request("x", increment(k), increment(l)))).toEqual(refused("conflict"));
    expect(ask(rig, 40, request("x", increment(l)))).toMatchObject(anew);
    expect(ask(rig, 50, request(idInBatch("x", 0), increment(k)))).toMatchObject(anew);
    expect([countAt(rig, k), countAt(rig, l)]).toEqual([2, 1]);
  });

  it("stays rejected on its first key's shard if it spanned shards", () => {
    const rig = new MachineRig();
    const far = request("x", increment(k), increment(Buffer.from("z")));
    expect(ask(rig, 10, far)).toEqual({ answer: { kind: "cross_shard" }, replayed: false });
    const again = { ...far, attempt: { ...far.attempt, sequence: ++sequence } };
    expect(ask(rig, 20, again)).toEqual({ answer: { kind: "cross_shard" }, replayed: true });
  });
});

const epoch = { version: 4, confVersion: 5 };
const atJ: SplitCommand = {
  expected: rigDescriptor.epoch,
  partition: "range",
  boundaries: [Buffer.from("j")],
  children: [
    { id: 20, replicas: rigDescriptor.replicas.map((r, i) => ({ parent: r.replicaId, child: 201 + i })) },
  ],
};

describe("idempotency records expire", () => {
  const now = 1_700_000_000 * second;
  const ms = now / 1_000;

  it.each([
    ["by time", { keepMs: 1_000, keepPerShard: 9 }, now + second + 1],
    ["by count", { keepMs: 60_000, keepPerShard: 1 }, now + 3],
  ])("%s: a UUIDv7 is never applied again, but any other id is", (_, limits, later) => {
    const rig = new MachineRig();
    rig.apply(now, encodeRequestLimits(limits));
    const ids = [uuid7(ms - 1), "x"];
    for (const [i, id] of ids.entries()) ask(rig, now + i, request(id, increment(k)));
    ask(rig, later - 1, request("another", increment(l)));
    expect(ask(rig, later, request(ids[0]!, increment(k)))).toEqual(refused("expired"));
    expect(ask(rig, later, request("x", increment(k)))).toMatchObject(anew);
    expect(countAt(rig, k)).toBe(3);
  });

  it.each([
    [-86_400_000, refused("expired")],
    [-86_399_999, anew],
    [60_000, anew],
    [60_001, refused("ahead")],
  ])("a UUIDv7 without a record, created %d ms from now", (offsetMs, expected) => {
    const rig = new MachineRig();
    expect(ask(rig, now, request(uuid7(ms + offsetMs), increment(k)))).toMatchObject(expected);
    expect(ask(rig, now, request(idInBatch(uuid7(ms + offsetMs), 7), increment(k)))).toMatchObject(expected);
  });

  it("a shard clock that jumped ahead rejects no ids once the wall clocks are correct again", () => {
    const rig = new MachineRig();
    ask(rig, now, request(uuid7(ms), increment(k)));
    ask(rig, now + 10 * 86_400 * second, request("x", increment(k)));
    expect(ask(rig, now + 5_000, request(uuid7(ms + 5), increment(k)))).toMatchObject(anew);
    expect(ask(rig, now + 5_000, request(uuid7(ms), increment(k)))).toEqual(refused("expired"));
  });

  it("deleting ids from the future does not invalidate other ids", () => {
    const rig = new MachineRig();
    rig.apply(now, encodeRequestLimits({ keepMs: 60_000, keepPerShard: 10 }));
    for (let i = 1; i <= 500; i++) {
      const ahead = i % 10 === 0 ? 400 : 0;
      const told = ask(rig, now + i * 1_000, request(uuid7(ms + i + ahead, i), increment(k)));
      expect(told).toMatchObject(anew);
    }
  });

  it("expired rows are deleted in slices, identically on every replica", () => {
    const [rig, other] = [new MachineRig(), new MachineRig()];
    for (const each of [rig, other])
      each.apply(now, encodeRequestLimits({ keepMs: 60_000, keepPerShard: 100 }));
    for (let i = 0; i < 1_500; i++) {
      const command = request(i % 2 === 0 ? uuid7(ms, i) : `id-${i}`, increment(i % 3 === 0 ? k : l));
      ask(rig, now + i, command);
      ask(other, now + i, command);
      if (i % 97 === 0) other.reload();
      expect(recordsIn(rig)).toBeLessThan(300);
    }
    expect(other.machine.stateHash()).toBe(rig.machine.stateHash());
    for (const i of [0, 6, 12]) {
      expect(ask(rig, now + 2_000, request(uuid7(ms, i), increment(k)))).toEqual(refused("expired"));
    }
  });

  it("an expired id stays expired after a split or merge", () => {
    const rig = new MachineRig();
    rig.apply(now, encodeRequestLimits({ keepMs: 60_000, keepPerShard: 10 }));
    for (let i = 0; i < 200; i++) ask(rig, now + i, request(uuid7(ms, i), increment(k)));
    expect(recordsIn(rig)).toBeLessThan(200);
    rig.apply(now + 300, encodeSplit(atJ));
    const [init] = rig.machine.takeChildren();
    const child = new MachineRig({ ...rigDescriptor, id: 20, start: Buffer.from("j"), epoch }, rig.engine);
    const tx = new OverlayBatch(rig.engine);
    init!.rows(tx);
    rig.engine.write(tx.batch, { sync: false }, () => {});
    child.reload();
    const neighbour = new MachineRig();
    neighbour.machine.requests.takeOver(rig.machine.requests);
    for (const [heir, version] of [
      [child, 4],
      [neighbour, 3],
    ] as const)
      expect(ask(heir, now + 400, { ...request(uuid7(ms, 0), increment(k)), version })).toEqual(
        refused("expired"),
      );
  });

  it("other writes delete old records when no idempotent requests arrive", () => {
    const rig = new MachineRig();
    for (let i = 0; i < 300; i++) ask(rig, now + i, request(`id-${i}`, increment(k)));
    const plain = (atMicros: number): unknown =>
      rig.one(atMicros, rigCommand({ attempt: { sequence: ++sequence, deadlineMicros: 2 ** 52 } }));
    plain(now + 86_000 * second);
    expect(recordsIn(rig)).toBe(300);
    for (let minute = 1; minute < 12; minute++) plain(now + (86_400 + 70 * minute) * second);
    expect(recordsIn(rig)).toBe(0);
  });
});

// Model-based test

type Act =
  | {
      readonly kind: "ask";
      readonly id: number;
      readonly key: number;
      readonly by: number;
      readonly isTimed: boolean;
      readonly offsetMs: number;
    }
  | { readonly kind: "repeat"; readonly pick: number; readonly by: number }
  | { readonly kind: "copy"; readonly pick: number }
  | { readonly kind: "wait"; readonly micros: number }
  | { readonly kind: "limit"; readonly keepMs: number; readonly keepPerShard: number }
  | { readonly kind: "reload" };

const by = fc.constantFrom(1, 1, 1, 2);
const act: fc.Arbitrary<Act> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constant("ask" as const),
      id: fc.nat({ max: 20 }),
      key: fc.nat({ max: 1 }),
      by,
      isTimed: fc.boolean(),
      offsetMs: fc.constantFrom(0, 0, 0, -500, 2_000, 61_000),
    }),
  },
  {
    weight: 8,
    arbitrary: fc.record({ kind: fc.constant("repeat" as const), pick: fc.nat({ max: 1_000 }), by }),
  },
  {
    weight: 3,
    arbitrary: fc.record({ kind: fc.constant("copy" as const), pick: fc.nat({ max: 1_000 }) }),
  },
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant("wait" as const), micros: fc.integer({ min: 0, max: second }) }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant("limit" as const),
      keepMs: fc.integer({ min: 500, max: 5_000 }),
      keepPerShard: fc.integer({ min: 1, max: 30 }),
    }),
  },
  { weight: 1, arbitrary: fc.constant({ kind: "reload" as const }) },
);

/** An idempotency key as its clients see it. */
interface Story {
  readonly id: string;
  readonly key: Uint8Array;
  readonly madeMs: number | undefined;
  /** The request that was last applied under it, and the response. */
  by: number;
  first: ProgramAnswer | undefined;
  runs: number;
  atMicros: number;
  /** The shortest retention promised since then. */
  keepMs: number;
  keepPerShard: number;
  /** The number of requests applied since then. */
  later: number;
}

class Users {
  readonly stories: Story[] = [];
  readonly sent: { command: KvCommand; result: unknown }[] = [];
  readonly counts = [0, 0];
  limits = { keepMs: 86_400_000, keepPerShard: 100_000 };
  lastDoneMicros = 0;

  limit(limits: { keepMs: number; keepPerShard: number }): void {
    this.limits = limits;
    for (const story of this.stories) {
      story.keepMs = Math.min(story.keepMs, limits.keepMs);
      story.keepPerShard = Math.min(story.keepPerShard, limits.keepPerShard);
    }
  }

  /** Checks that the guarantee allows this response, and applies it to the model. */
  hear(story: Story, by: number, told: Told, clockMicros: number): void {
    const ageMicros = clockMicros - story.atMicros;
    const isKept =
      story.first !== undefined && ageMicros < story.keepMs * 1_000 && story.later < story.keepPerShard;
    // A record may be kept longer than promised.
    if (isKept || told.replayed || (told.answer.kind === "id_refused" && told.answer.reason === "conflict")) {
      const same = { answer: story.first, replayed: true };
      expect(told).toEqual(by === story.by ? same : refused("conflict"));
      return;
    }
    if (told.answer.kind === "id_refused") {
      expect(story.madeMs).toBeDefined();
      const isAhead = story.madeMs! * 1_000 > clockMicros + 60 * second;
      expect(told.answer.reason).toBe(isAhead ? "ahead" : "expired");
      // An id that is newer than every applied request cannot have expired.
      const isFresh = story.madeMs! * 1_000 > Math.max(this.lastDoneMicros, clockMicros - 500_000);
      expect(isAhead || story.runs > 0 || !isFresh).toBe(true);
      return;
    }
    // A UUIDv7 must never be applied twice.
    if (story.madeMs !== undefined) expect(story.runs).toBe(0);
    this.#done(story, by, told.answer, clockMicros);
  }

  #done(story: Story, by: number, answer: ProgramAnswer, clockMicros: number): void {
    for (const other of this.stories) other.later += 1;
    Object.assign(story, { ...this.limits, by, first: answer, atMicros: clockMicros, later: 0 });
    story.runs += 1;
    this.lastDoneMicros = clockMicros;
  }
}

it("each id is applied once across retries, duplicates, reloads and expiry, on every replica (R22, R38)", () => {
  fc.assert(
    fc.property(fc.array(act, { maxLength: 90, size: "max" }), (acts) => {
      const users = new Users();
      const [rig, other] = [new MachineRig(), new MachineRig()];
      let wall = 1_700_000_000 * second;
      const send = (story: Story, amount: number): void => {
        const command = request(story.id, increment(story.key, amount));
        const told = ask(rig, wall, command);
        const result = rig.one(wall, command);
        other.one(wall, command);
        expect(other.one(wall, command)).toEqual(result);
        users.sent.push({ command, result });
        const { clockMicros } = rig.machine;
        const runs = story.runs;
        users.hear(story, amount, told, clockMicros);
        if (story.runs > runs) users.counts[story.key === k ? 0 : 1]! += amount;
      };
      for (const now of acts) {
        if (now.kind === "wait") wall += now.micros;
        else if (now.kind === "reload") other.reload();
        else if (now.kind === "limit") {
          users.limit(now);
          for (const each of [rig, other]) each.apply(wall, encodeRequestLimits(now));
        } else if (now.kind === "ask") {
          const madeMs = now.isTimed
            ? Math.ceil(Math.max(wall, rig.machine.clockMicros) / 1_000) + now.offsetMs
            : undefined;
          const id = madeMs === undefined ? `plain-${now.id}` : uuid7(madeMs, now.id);
          const key = now.key === 0 ? k : l;
          let story = users.stories.find((s) => s.id === id && s.key === key);
          if (story === undefined) {
            const none = { first: undefined, runs: 0, atMicros: 0, later: 0, ...users.limits };
            story = { id, key, by: now.by, madeMs, ...none };
            users.stories.push(story);
          }
          send(story, story.by);
        } else if (now.kind === "repeat" && users.stories.length > 0)
          send(users.stories[now.pick % users.stories.length]!, now.by);
        else if (now.kind === "copy" && users.sent.length > 0) {
          const { command, result } = users.sent[now.pick % users.sent.length]!;
          expect(rig.one(wall, command)).toEqual(result);
          other.one(wall, command);
        }
      }
      expect([countAt(rig, k), countAt(rig, l)]).toEqual(users.counts);
      expect(other.machine.stateHash()).toBe(rig.machine.stateHash());
    }),
    { numRuns: 200 },
  );
});
