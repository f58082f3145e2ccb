// @module-tag slow
import * as fc from "fast-check";
import { describe, expect, it, vi } from "vitest";
import { type Change, type CommitId, changesMethod, changesRequestCodec, kvMethods } from "#proto";
import { seededRandom } from "#runtime";
import { table } from "../../../testing/fixture.ts";
import { everything, type Received, TestWatcher, WatchFixture } from "../../../testing/watch-fixture.ts";
import type { WatchIntent } from "../watches.ts";
import { HeldTransactions } from "./held-transactions.ts";
import { OrderedWatch } from "./ordered-watch.ts";
import { compareCommits } from "./position.ts";

const keys = [..."abcdefgh"];
/** A watch can hold about five changes. */
const scarce = { limits: { requests: 100, bytes: 6_400 } };

function follow(b: WatchFixture, from?: string, more: Partial<WatchIntent> = {}): TestWatcher {
  return new TestWatcher(b, everything, from, false, { ordered: {}, ...more });
}

function opened(b: WatchFixture, more: Partial<WatchIntent> = {}): TestWatcher {
  const client = follow(b, undefined, more);
  b.clock.advance(200);
  expect(client.received.length).toBeGreaterThan(0);
  return client;
}

const nameOf = ({ key, revision }: Change): string => `${Buffer.from(key)}@${revision}`;
const textOf = ({ timeMicros, id }: CommitId, changes: readonly Change[]): string =>
  `${timeMicros} ${id} ${changes.map(nameOf).sort().join()}`;

/** The fixture's changes in commit order. */
function committed({ changes }: WatchFixture): (Change & { commit: CommitId })[] {
  const all = changes.map((change) => ({ ...change, commit: change.commit ?? expect.unreachable() }));
  return all.sort((a, b) => compareCommits(a.commit, b.commit));
}

function transactionsOf(b: WatchFixture, afterMicros = 0): string[] {
  const all = committed(b).filter(({ commit }) => commit.timeMicros > afterMicros);
  const texts = all.map(({ commit }) =>
    textOf(
      commit,
      all.filter((other) => other.commit === commit),
    ),
  );
  return [...new Set(texts)];
}

function deliveredOf(received: readonly Received[]): string[] {
  return received.flatMap(({ event }) =>
    event.kind === "transaction"
      ? textOf(
          event,
          event.changes.map(({ change }) => change),
        )
      : [],
  );
}

function timeOf(received: Received | undefined): number {
  return received?.event.kind === "progress" ? (received.event.timeMicros ?? Number.NaN) : Number.NaN;
}

type Step =
  | { readonly kind: "put" | "delete"; readonly key: string }
  | { readonly kind: "begin"; readonly keys: readonly string[] }
  | {
      readonly kind: "split" | "merge";
      readonly key: string;
      readonly isLeft: boolean;
      readonly reported: boolean;
    }
  | { readonly kind: "step" | "wait" | "slow" | "again" | "elsewhere"; readonly n: number };

const key = fc.constantFrom(...keys);
const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 4, arbitrary: fc.record({ kind: fc.constantFrom("put", "delete"), key }) },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant("begin"),
      keys: fc.shuffledSubarray(keys, { minLength: 2, maxLength: 3 }),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constantFrom("split", "merge"),
      key,
      isLeft: fc.boolean(),
      reported: fc.boolean(),
    }),
  },
  { weight: 6, arbitrary: fc.record({ kind: fc.constant("step"), n: fc.nat(3) }) },
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constantFrom("wait", "wait", "wait", "slow", "again", "elsewhere"),
      n: fc.nat(30),
    }),
  },
);

/**
 * Runs writes, splits, merges and reconnects.
 * @returns the events that the client has kept
 */
function run(b: WatchFixture, steps: readonly Step[], initial: boolean, ordered = {}): readonly Received[] {
  let client = follow(b, undefined, { initial, ordered });
  while (client.received.length === 0 && client.ended === undefined) b.clock.advance(1);
  const kept: Received[] = [];
  const open: (() => boolean)[] = [];
  for (const s of steps) {
    if ("keys" in s) open.push(b.transact(s.keys));
    else if ("reported" in s && s.kind === "split") b.split(s.key, s.reported);
    else if ("reported" in s) b.mergeAt(s.key, s.isLeft, s.reported);
    else if ("key" in s) b.put(s.key, s.kind);
    else if (s.kind === "step" && open[s.n % open.length]?.()) open.splice(s.n % open.length, 1);
    else if (s.kind === "wait") b.clock.advance(2 * s.n);
    else if (s.kind === "slow") client.resume(1 + (s.n % 4));
    else if (s.kind !== "step") {
      expect(client.ended).toBeUndefined();
      // The client has lost its last few events.
      kept.push(...client.received);
      kept.length = Math.max(1, kept.length - (s.n % 5));
      client.close();
      if (s.kind === "elsewhere") b.switchRouter(s.n % 3);
      client = follow(b, kept.at(-1)?.token, { ordered });
    }
  }
  for (const next of open) while (!next());
  client.resume(Number.POSITIVE_INFINITY);
  b.clock.advance(3_000);
  expect(client.ended).toBeUndefined();
  return [...kept, ...client.received];
}

/** Applies the events to a map, which from `ready` on must be the fixture's state at the event's position. */
function checkStates(b: WatchFixture, received: readonly Received[]): void {
  const all = committed(b);
  const apply = (map: Map<string, string>, change: Change): Map<string, string> =>
    map.set(String(Buffer.from(change.key)), change.kind === "put" ? nameOf(change) : "");
  const contentOf = (map: Map<string, string>): string => keys.map((key) => map.get(key) ?? "").join();
  const map = new Map<string, string>();
  let isReady = false;
  for (const { event } of received) {
    if (event.kind === "change") apply(map, event.change);
    if (event.kind === "transaction") for (const { change } of event.changes) apply(map, change);
    isReady ||= event.kind === "progress" && event.ready;
    if (
      !isReady ||
      (event.kind !== "transaction" &&
        event !== received.find((r) => r.event.kind === "progress" && r.event.ready)?.event)
    )
      continue;
    const position =
      event.kind === "transaction" ? event : { timeMicros: timeOf({ event, token: "" }), id: "~" };
    const state = all.filter(({ commit }) => compareCommits(commit, position) <= 0).reduce(apply, new Map());
    expect(contentOf(map)).toBe(contentOf(state));
  }
  expect([isReady, contentOf(map)]).toEqual([true, contentOf(all.reduce(apply, new Map()))]);
}

describe.each([
  { name: "with enough memory", options: {} },
  { name: "with memory for a few changes", options: scarce },
  { name: "in rounds", options: {}, ordered: { paceMs: 100 } },
])("R79: over splits, merges, reconnects and a slow client, $name", ({ options, ordered }) => {
  const course = fc.tuple(
    fc.subarray(keys.slice(1)),
    fc.array(step, { maxLength: 120, size: "max" }),
    fc.nat(),
  );
  const numRuns = 12;

  it("every transaction is delivered once, whole, in order, and before a progress that covers it", async () => {
    const property = fc.property(course, ([boundaries, steps, seed]) => {
      const b = new WatchFixture(seededRandom(seed), boundaries, options);
      const received = run(b, steps, false, ordered);
      expect(deliveredOf(received)).toEqual(transactionsOf(b));
      let progressMicros = 0;
      for (const one of received) {
        if (one.event.kind === "transaction") expect(one.event.timeMicros).toBeGreaterThan(progressMicros);
        else progressMicros = Math.max(progressMicros, timeOf(one));
      }
      expect(timeOf(received.at(-1))).toBeGreaterThanOrEqual(committed(b).at(-1)?.commit.timeMicros ?? 0);
    });
    await fc.assert(property, { numRuns });
  });

  it("the initial state and the replayed transactions give a state that existed, from ready on", async () => {
    const property = fc.property(course, ([boundaries, steps, seed]) => {
      const b = new WatchFixture(seededRandom(seed), boundaries, options);
      for (const key of keys) b.put(key);
      checkStates(b, run(b, steps, true, ordered));
    });
    await fc.assert(property, { numRuns });
  });
});

it("R79: the start skips a transaction that finished on one shard before it, and waits for its other part", () => {
  const b = new WatchFixture(seededRandom(1), ["m"]);
  const next = b.transact(["a", "z"]);
  next();
  const client = follow(b);
  b.clock.advance(500);
  expect(client.received).toEqual([]);
  next();
  b.clock.advance(500);
  expect(client.received.map(({ event }) => event)).toMatchObject([{ kind: "progress", ready: true }]);
});

describe("R41: the memory of a watch is bounded, and no transaction is lost,", () => {
  it.each(["a part is stuck", "a shard is down"])("while %s", (trouble) => {
    const b = new WatchFixture(seededRandom(1), ["m"], scarce);
    const client = opened(b);
    const next = b.transact(["a", "z"]);
    next();
    if (trouble === "a shard is down") {
      b.shardOf("z").isDown = true;
      b.clock.advance(3_100);
      next();
    }
    const add = vi.spyOn(HeldTransactions.prototype, "add");
    for (let i = 0; i < 200; i++) {
      b.put(i % 2 === 0 ? "b" : "y");
      b.clock.advance(5);
      expect((add.mock.contexts.at(-1) as HeldTransactions | undefined)?.bytes ?? 0).toBeLessThan(1_600);
    }
    add.mockRestore();
    expect(deliveredOf(client.received)).toEqual([]);
    b.shardOf("z").isDown = false;
    if (trouble === "a part is stuck") next();
    b.clock.advance(30_000);
    expect(deliveredOf(client.received)).toEqual(transactionsOf(b));
  });

  it("while it catches up, because it reads each change once", () => {
    const b = new WatchFixture(seededRandom(1), ["m"], { limits: { requests: 100, bytes: 24_000 } });
    const first = opened(b);
    first.close();
    for (let i = 0; i < 200; i++) {
      b.put(i % 5 === 0 ? "a" : "z");
      b.clock.advance(1);
    }
    const add = vi.spyOn(HeldTransactions.prototype, "add");
    const client = follow(b, first.received.at(-1)?.token);
    b.clock.advance(3_000);
    expect([deliveredOf(client.received), add.mock.calls.length]).toEqual([transactionsOf(b), 200]);
    add.mockRestore();
  });
});

it("a progress covers the transaction after which a watch resumes", () => {
  const b = new WatchFixture(seededRandom(1), ["m"]);
  const first = opened(b);
  b.put("a");
  b.clock.advance(100);
  const client = follow(b, first.received[1]?.token);
  b.clock.advance(100);
  expect(timeOf(client.received.at(-1))).toBeGreaterThanOrEqual(b.changes[0]?.revision ?? Number.NaN);
});

it("R41: a transaction above 32 MiB ends the watch", () => {
  const b = new WatchFixture(seededRandom(1));
  const after = b.clock.wallMicros();
  b.put("a");
  const { changes } = b.shardOf("a");
  changes.push(...changes.splice(0).map((change) => ({ ...change, value: Buffer.alloc(2 ** 25) })));
  const client = follow(b, undefined, { after });
  b.clock.advance(100);
  expect([client.ended, deliveredOf(client.received)]).toEqual(["compacted", []]);
});

/** Records when the router sends each further call of a method. */
function timesOfCalls(b: WatchFixture, method: number): number[] {
  const times: number[] = [];
  const { onCall } = b.rpc;
  b.rpc.onCall = (call) => {
    if (call.method === method) times.push(b.clock.nowMs());
    onCall(call);
  };
  return times;
}

it("R79: the initial state reads the shards after the first one concurrently", () => {
  const b = new WatchFixture(seededRandom(1), keys.slice(1));
  for (const key of keys) b.put(key);
  const scans = timesOfCalls(b, kvMethods.scan);
  const client = follow(b, undefined, { initial: true });
  b.clock.advance(500);
  checkStates(b, client.received);
  expect([scans.length, new Set(scans).size]).toEqual([keys.length, 2]);
});

describe("idle shards", () => {
  it("get one no-op for a write, however many watches wait, and otherwise one for each progress event", () => {
    const b = new WatchFixture(seededRandom(1), keys.slice(1));
    const clients = Array.from({ length: 5 }, () => opened(b));
    let before = b.floors;
    b.put("a");
    b.clock.advance(100);
    for (const { received } of clients)
      expect(received.map(({ event }) => event.kind)).toEqual(["progress", "transaction", "progress"]);
    expect(b.floors - before).toBe(keys.length - 1);
    before = b.floors;
    b.clock.advance(20_000);
    expect(b.floors - before).toBeLessThanOrEqual(2 * 5 * keys.length);
    for (const { received } of clients)
      expect(b.clock.wallMicros() - timeOf(received.at(-1))).toBeLessThan(6_500_000);
  });

  it("of a paced watch get one no-op for each round, however many writes wait", () => {
    const b = new WatchFixture(seededRandom(1), keys.slice(1));
    const { received } = opened(b, { ordered: { paceMs: 500, progressMs: 500 } });
    const before = b.floors;
    for (let write = 0; write < 100; write++) {
      b.put("a");
      b.clock.advance(50);
      expect(deliveredOf(received).length).toBeGreaterThan(write - 11);
    }
    b.clock.advance(550);
    expect(deliveredOf(received)).toEqual(transactionsOf(b));
    expect(b.floors - before).toBeLessThanOrEqual(12 * keys.length);
    expect(b.clock.wallMicros() - timeOf(received.at(-1))).toBeLessThan(600_000);
  });

  it("of a busy paced watch get one request for each round, and are followed again when writes end", () => {
    const b = new WatchFixture(seededRandom(1), keys.slice(1));
    const { received } = opened(b, { ordered: { paceMs: 500 } });
    const writeFor = (ms: number): void => {
      for (let write = 0; write < ms / 50; write++) {
        const total = b.changes.length;
        b.put(keys[write % keys.length]!);
        b.clock.advance(50);
        expect(deliveredOf(received).length).toBeGreaterThan(total - 11);
      }
    };
    writeFor(2_000);
    const polls = timesOfCalls(b, changesMethod);
    writeFor(5_000);
    // The fixture divides some responses in two.
    expect(polls.length).toBeLessThan(1.25 * 10 * keys.length);

    b.clock.advance(1_600);
    const floors = b.floors;
    b.clock.advance(8_000);
    expect(b.floors - floors).toBeLessThanOrEqual(2 * keys.length);
    b.put("c");
    b.clock.advance(550);
    expect(deliveredOf(received)).toEqual(transactionsOf(b));
  });

  it("of a busy paced watch are followed at once for a watch without a pace", () => {
    const b = new WatchFixture(seededRandom(1), keys.slice(1));
    opened(b, { ordered: { paceMs: 2_000 } });
    for (const key of keys) b.put(key);
    b.clock.advance(2_100);
    const { received } = opened(b);
    for (const [count, key] of keys.entries()) {
      b.put(key);
      b.clock.advance(120);
      expect(deliveredOf(received)).toHaveLength(count + 1);
    }
  });

  it("of a busy paced watch complete a round although a leader changes during it", () => {
    const b = new WatchFixture(seededRandom(1), keys.slice(1));
    const { received } = opened(b, { ordered: { paceMs: 500 } });
    for (const key of keys) b.put(key);
    b.clock.advance(600);
    const { onCall } = b.rpc;
    b.rpc.onCall = (call) => {
      if (call.method !== changesMethod) return onCall(call);
      b.rpc.onCall = onCall;
      b.clock.after(1, () => b.cache.setLeader(changesRequestCodec.decode(call.body).shard, 3));
    };
    b.put("h");
    b.clock.advance(300);
    expect(deliveredOf(received)).toEqual(transactionsOf(b));
  });

  it("stay on their feeds during a short backpressure, and are read concurrently on resuming", () => {
    const bounds = Array.from({ length: 199 }, (_, at) => `k${String(at).padStart(3, "0")}`);
    const b = new WatchFixture(seededRandom(1), bounds);
    const first = follow(b);
    b.clock.advance(1_000);
    const polls = timesOfCalls(b, changesMethod);
    first.resume(1);
    b.put("a");
    b.clock.advance(1_000);
    const before = polls.length;
    first.resume(Number.POSITIVE_INFINITY);
    b.clock.advance(100);
    expect([deliveredOf(first.received), polls.length - before]).toEqual([transactionsOf(b), 0]);

    first.close();
    const second = follow(b, first.received.at(-1)?.token);
    b.clock.advance(40);
    expect(second.received.length).toBeGreaterThan(0);
  });

  it("cost a round few passes over the cursors, and at most 500 no-ops a second, however many they are", () => {
    const bounds = Array.from({ length: 399 }, (_, at) => `k${String(at).padStart(3, "0")}`);
    const b = new WatchFixture(seededRandom(1), bounds);
    const { received } = follow(b, undefined, { ordered: { paceMs: 500, progressMs: 500 } });
    b.clock.advance(2_000);
    const advance = vi.spyOn(OrderedWatch.prototype, "advance");
    const floors = b.floors;
    for (let write = 0; write < 40; write++) {
      b.put("a");
      b.clock.advance(100);
    }
    expect(b.floors - floors).toBeLessThanOrEqual(4 * 500);
    expect(advance.mock.calls.length).toBeLessThan(bounds.length / 2);
    advance.mockRestore();
    b.clock.advance(1_100);
    expect(deliveredOf(received)).toEqual(transactionsOf(b));
  });

  it("of a paced watch get no round without a write or a progress event", () => {
    const b = new WatchFixture(seededRandom(1), keys.slice(1));
    const { received } = opened(b, { ordered: { paceMs: 500 } });
    const before = b.floors;
    b.put("a");
    b.clock.advance(550);
    expect([deliveredOf(received).length, b.floors - before <= keys.length]).toEqual([1, true]);
    b.clock.advance(20_000);
    expect(b.floors - before).toBeLessThanOrEqual(7 * keys.length);
  });

  it("of a paced watch end a round although their clocks are behind the router's", () => {
    const b = new WatchFixture(seededRandom(1), keys.slice(1));
    const { received } = opened(b, { ordered: { paceMs: 500 } });
    b.lagMicros = 200_000;
    b.put("a");
    b.clock.advance(800);
    expect(received.slice(-2).map(({ event }) => event.kind)).toEqual(["transaction", "progress"]);
  });

  it("are bumped at the moment at which a write waits for them", () => {
    const b = new WatchFixture(seededRandom(1), ["m", "t"]);
    const client = opened(b);
    b.put("a");
    b.clock.advance(200);
    const [before, sent] = [b.floors, client.received.length];
    b.put("m");
    // A poll's response and a bump take up to 5 ms each.
    b.clock.advance(11);
    expect([b.floors - before, client.received[sent]?.event.kind]).toEqual([2, "transaction"]);
  });

  it("advance as often as the client asks for progress", () => {
    const b = new WatchFixture(seededRandom(1), ["m"]);
    const client = opened(b, { ordered: { progressMs: 200 } });
    b.clock.advance(2_000);
    expect(new Set(client.received.map(timeOf)).size).toBeGreaterThanOrEqual(10);
  });

  it("R25: wait for a start in the near future, and are not raised to it", () => {
    const b = new WatchFixture(seededRandom(1), ["m"]);
    const after = b.clock.wallMicros() + 1_000_000;
    const client = follow(b, undefined, { after });
    b.clock.advance(500);
    b.put("a");
    expect([client.received, b.shardOf("z").clock < after]).toEqual([[], true]);
    b.clock.advance(1_000);
    b.put("a");
    b.clock.advance(500);
    expect(deliveredOf(client.received)).toEqual(transactionsOf(b).slice(1));
    const early = follow(b, undefined, { after: after + 60_000_000 });
    b.clock.advance(100);
    expect([early.ended, b.shardOf("z").clock < after + 5_000_000]).toEqual(["bad_parameter", true]);
  });
});

it("R79: a watch starts after a reported time, also if the shards' clocks are far ahead, as after a recovery", () => {
  const b = new WatchFixture(seededRandom(1), ["m"]);
  for (const shard of b.shards.values()) shard.clock += 60_000_000;
  const after = timeOf(opened(b).received[0]);
  b.put("a");
  const client = follow(b, undefined, { after });
  b.clock.advance(500);
  expect([client.ended, deliveredOf(client.received).length]).toEqual([undefined, 1]);
});

it("R79: an idle watch advances, also if the shards' clocks are far ahead", () => {
  const b = new WatchFixture(seededRandom(1), ["m"]);
  for (const shard of b.shards.values()) shard.clock += 3_600_000_000;
  const client = opened(b);
  for (let turn = 0; turn < 3; turn++) {
    const before = timeOf(client.received.at(-1));
    b.clock.advance(9_000);
    expect(timeOf(client.received.at(-1))).toBeGreaterThan(before);
  }
});

it("a watch that cannot start names the shards that it waits for", () => {
  const b = new WatchFixture(seededRandom(1), ["f", "m"]);
  const detailOf = (more: Partial<WatchIntent>): string => {
    let detail = "";
    const intent = { keyspace: "default", ranges: everything, values: true, initial: false, timeoutMs: 500 };
    const listener = {
      started: () => {},
      event: () => true,
      ended: (_: string, text: string) => (detail = text),
    };
    b.front.watch({ ...intent, ordered: {}, ...more }, listener);
    b.clock.advance(600);
    return detail;
  };
  b.shardOf("z").isDown = true;
  expect(detailOf({})).toBe("shard 3 did not respond before the deadline");
  expect(detailOf({ after: b.clock.wallMicros() })).toBe("shard 3 did not respond before the deadline");
  b.shardOf("z").isDown = false;
  b.transact(["a", "g"]);
  b.clock.advance(10);
  expect(detailOf({ after: b.clock.wallMicros() })).toMatch(/^shards 1, 2 did not reach the start/);
});

it("a start from another history, or a token of a plain watch, is rejected", () => {
  const b = new WatchFixture(seededRandom(1));
  const plain = new TestWatcher(b, everything);
  const [first] = opened(b).received;
  expect(follow(b, plain.received[0]?.token).ended).toBe("bad_parameter");
  expect(new TestWatcher(b, everything, first?.token).ended).toBe("bad_parameter");
  const recoveredMicros = timeOf(first) + 1;
  b.cache.applyTable(table(100, [], { keyspaces: [{ ...b.keyspace, recoveredMicros }] }));
  expect(follow(b, undefined, { after: timeOf(first) }).ended).toBe("compacted");
  vi.spyOn(b.cache, "clusterId", "get").mockReturnValue("another");
  expect(follow(b, first?.token).ended).toBe("compacted");
});
