// @module-tag slow
import * as fc from "fast-check";
import { describe, expect, it, vi } from "vitest";
import { type Change, type KeyRange, keyAfter } from "#proto";
import { seededRandom } from "#runtime";
import { table } from "../../testing/fixture.ts";
import { everything, TestWatcher, WatchFixture } from "../../testing/watch-fixture.ts";
import { decodeToken, encodeToken, tokenCharsMax } from "./token.ts";

const name = ({ key, revision }: Change): string => `${Buffer.from(key)}@${revision}`;
const many = Array.from({ length: 75 }, (_, i) => `k${String(i).padStart(2, "0")}`);

describe("a watch", () => {
  it("delivers a progress event first, then the changes", () => {
    const b = new WatchFixture(seededRandom(1), ["m"]);
    b.put("a");
    const client = new TestWatcher(b, everything);
    b.clock.advance(100);
    expect(client.received.map(({ event }) => event)).toEqual([{ kind: "progress", ready: false }]);
    b.put("a");
    b.put("z", "delete");
    b.clock.advance(100);
    expect(client.changes.map(name)).toEqual(b.changes.slice(1).map(name));
    b.clock.advance(5_000);
    expect(client.received.filter(({ event }) => event.kind === "progress").length).toBeGreaterThan(1);
  });

  it("resumes after a token although its keys have since split off", () => {
    const b = new WatchFixture(seededRandom(1), ["m"]);
    const first = new TestWatcher(b, everything);
    b.clock.advance(100);
    b.put("d");
    b.clock.advance(100);
    first.close();
    b.split("c", true);
    b.put("e");
    const second = new TestWatcher(b, everything, first.received.at(-1)?.token);
    b.clock.advance(3_000);
    expect(second.changes.map(name)).toEqual(b.changes.slice(1).map(name));
  });

  it("delivers no duplicate through a router that missed a split older than the token", () => {
    const b = new WatchFixture(seededRandom(1), ["m"]);
    const first = new TestWatcher(b, everything);
    b.clock.advance(100);
    b.split("c", true);
    b.put("d");
    b.clock.advance(100);
    first.close();
    b.switchRouter(1);
    b.put("e");
    const second = new TestWatcher(b, everything, first.received.at(-1)?.token);
    b.clock.advance(3_000);
    expect(second.changes.map(name)).toEqual(b.changes.slice(1).map(name));
  });

  it("opens on more shards than fit in a token while they are written", () => {
    const b = new WatchFixture(seededRandom(1), many);
    const client = new TestWatcher(b, everything);
    for (let ms = 0; ms < 1_000; ms++) {
      b.put(many[ms % many.length] ?? "");
      b.clock.advance(1);
    }
    expect(client.changes.length).toBeGreaterThan(0);
  });

  it("ends when its keyspace is deleted, even if the name is reused", () => {
    const b = new WatchFixture(seededRandom(1));
    const client = new TestWatcher(b, everything);
    b.clock.advance(100);
    expect(client.ended).toBeUndefined();
    b.cache.applyTable(table(100, [], { keyspaces: [{ ...b.keyspace, id: 2 }] }));
    expect(client.ended).toBe("unavailable");
  });
});

describe("an initial state (R27)", () => {
  const only = (key: string): KeyRange => ({ start: Buffer.from(key), end: keyAfter(Buffer.from(key)) });
  const isReady = ({ received }: TestWatcher): boolean =>
    received.some(({ event }) => event.kind === "progress" && event.ready);

  /** A watch of single keys that has paused after `events` events. */
  function paused(keys: readonly string[], events: number): { b: WatchFixture; client: TestWatcher } {
    const b = new WatchFixture(seededRandom(1), ["m"]);
    for (const key of keys) b.put(key);
    const client = new TestWatcher(b, keys.map(only), undefined, true);
    client.room = events;
    b.clock.advance(500);
    return { b, client };
  }

  describe.each([2, 3, 4])("that is interrupted at the last key of a range, after %i events,", (events) => {
    const keys = ["a", "b", "z"];

    it("continues after backpressure", () => {
      const { b, client } = paused(keys, events);
      client.resume(Number.POSITIVE_INFINITY);
      b.clock.advance(500);
      expect([client.changes.map(name), isReady(client)]).toEqual([b.changes.map(name), true]);
    });

    it("continues from the token", () => {
      const { b, client } = paused(keys, events);
      const resumed = new TestWatcher(b, keys.map(only), client.received.at(-1)?.token);
      b.clock.advance(500);
      const delivered = [...client.changes, ...resumed.changes];
      expect([delivered.map(name), isReady(resumed)]).toEqual([b.changes.map(name), true]);
    });
  });

  it("continues soon after a merge, although only other keys change", () => {
    const { b, client } = paused(["a", "z"], 1);
    // This watch keeps a feed that receives nothing, and so stays behind the shard.
    new TestWatcher(b, [only("a"), only("z")]);
    b.clock.advance(100);
    b.mergeAt("m", false, true);
    b.clock.advance(50);
    client.resume(Number.POSITIVE_INFINITY);
    for (let ms = 0; ms < 500; ms++) {
      b.put("0");
      b.clock.advance(1);
    }
    expect(isReady(client)).toBe(true);
  });

  it.each([
    [1_400, undefined, ["delete"]],
    [1_600, "compacted", []],
  ])("misses no deletion of a delivered key of %i bytes", (bytes, ended, kinds) => {
    const key = "k".repeat(bytes);
    const { b, client } = paused([key], 2);
    b.put(key, "delete");
    const resumed = new TestWatcher(b, [only(key)], client.received.at(-1)?.token);
    b.clock.advance(500);
    expect([resumed.ended, resumed.changes.map(({ kind }) => kind)]).toEqual([ended, kinds]);
  });

  it("is not read again and again for a damaged token that names a future revision", () => {
    const { b, client } = paused(["a"], 1);
    const token = decodeToken(client.received.at(-1)?.token ?? "") ?? expect.unreachable();
    const position = { floor: 2 * token.position.floor, shardPositions: new Map() };
    const resumed = new TestWatcher(b, [only("a")], encodeToken(token.selection, { ...token, position }));
    b.clock.advance(500);
    expect(resumed.ended).toBe("compacted");
  });
});

describe("a token of another history (R27, R43)", () => {
  /** Returns a token from a watch on all keys. */
  function issue(b: WatchFixture): string {
    const client = new TestWatcher(b, everything);
    b.clock.advance(1_000);
    client.close();
    return client.received.at(-1)?.token ?? "";
  }

  /** The token as a watch issues it while its shard positions take all pairs. */
  function withoutOrigin(token: string): string {
    const content = decodeToken(token) ?? expect.unreachable();
    return encodeToken(content.selection, { ...content, origin: undefined });
  }

  function resume(b: WatchFixture, token: string, ranges = everything): string | undefined {
    const client = new TestWatcher(b, ranges, token);
    b.clock.advance(1_000);
    return client.received.length > 0 ? "resumed" : client.ended;
  }

  it.each([1, 63, 64, 65])("is compacted in another cluster with the same %i shards", (shards) => {
    const b = new WatchFixture(seededRandom(1), many.slice(0, shards - 1));
    const token = issue(b);
    expect(resume(b, token)).toBe("resumed");
    vi.spyOn(b.cache, "clusterId", "get").mockReturnValue("another");
    expect(resume(b, token)).toBe("compacted");
  });

  it("is compacted once its keyspace is re-created, and a bad parameter while that keyspace exists", () => {
    const b = new WatchFixture(seededRandom(1));
    const token = issue(b);
    expect(resume(b, token, [{ start: Buffer.from("a"), end: Buffer.from("b") }])).toBe("bad_parameter");
    const recreated = { ...b.keyspace, id: 2 };
    b.cache.applyTable(table(100, [], { keyspaces: [{ ...b.keyspace, name: "other" }, recreated] }));
    expect(resume(b, token)).toBe("bad_parameter");
    b.cache.applyTable(table(101, [], { keyspaces: [recreated] }));
    expect(resume(b, token)).toBe("compacted");
  });

  it("without an origin resumes, unless the keyspace has been recovered", () => {
    const b = new WatchFixture(seededRandom(1), ["m"]);
    const token = withoutOrigin(issue(b));
    b.put("a");
    const client = new TestWatcher(b, everything, token);
    b.clock.advance(1_000);
    expect(client.changes.map(name)).toEqual(b.changes.map(name));
    b.cache.applyTable(table(100, [], { keyspaces: [{ ...b.keyspace, recoveredMicros: 1 }] }));
    expect(resume(b, token)).toBe("compacted");
  });

  it("resumes after one of its shards has been merged", () => {
    const b = new WatchFixture(seededRandom(1), ["m"]);
    const token = issue(b);
    b.mergeAt("m", true, true);
    expect([resume(b, token), resume(b, withoutOrigin(token))]).toEqual(["resumed", "resumed"]);
  });

  it("of a release before 0.9.0 is compacted", () => {
    expect(resume(new WatchFixture(seededRandom(1)), "AQcHBwcHBwcHAEAeGCQKBgACAQACrAI")).toBe("compacted");
  });

  it("without an origin resumes with all of its 64 shards named", () => {
    const b = new WatchFixture(seededRandom(1), many.slice(0, 63));
    const { selection, layout } = decodeToken(issue(b)) ?? expect.unreachable();
    for (const key of many) b.put(key);
    const shardPositions = new Map([...b.shards].map(([id, { clock }]) => [id, clock]));
    const token = encodeToken(selection, {
      position: { floor: Math.min(...shardPositions.values()), shardPositions },
      layout,
    });
    for (const key of many) b.put(key);
    const client = new TestWatcher(b, everything, token);
    b.clock.advance(10_000);
    expect(revisionsOf(client.changes)).toEqual(revisionsOf(b.changes.slice(many.length)));
  });
});

const keys = ["a", "b", "c", "d", "e", "f", "g", "h"];

type Step =
  | { readonly kind: "put"; readonly key: string }
  | { readonly kind: "split"; readonly key: string; readonly reported: boolean }
  | { readonly kind: "merge"; readonly key: string; readonly intoLeft: boolean; readonly reported: boolean }
  | { readonly kind: "wait"; readonly ms: number }
  | { readonly kind: "again"; readonly back: number; readonly elsewhere: number | undefined }
  | { readonly kind: "slow"; readonly capacity: number };

const stepOn = (key: fc.Arbitrary<string>): fc.Arbitrary<Step> =>
  fc.oneof(
    { weight: 6, arbitrary: fc.record({ kind: fc.constant("put" as const), key }) },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant("split" as const), key, reported: fc.boolean() }) },
    {
      weight: 2,
      arbitrary: fc.record({
        kind: fc.constant("merge" as const),
        key,
        intoLeft: fc.boolean(),
        reported: fc.boolean(),
      }),
    },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant("wait" as const), ms: fc.nat(40) }) },
    {
      weight: 2,
      arbitrary: fc.record({
        kind: fc.constant("again" as const),
        back: fc.nat(20),
        elsewhere: fc.option(fc.nat(3), { nil: undefined }),
      }),
    },
    {
      weight: 1,
      arbitrary: fc.record({ kind: fc.constant("slow" as const), capacity: fc.integer({ min: 1, max: 4 }) }),
    },
  );

interface Course {
  readonly boundaries: readonly string[];
  readonly steps: readonly Step[];
  readonly seed: number;
}

/**
 * Runs writes, splits, merges and reconnects.
 * @returns the changes that were delivered
 */
function follow(b: WatchFixture, steps: readonly Step[], initial: boolean): readonly Change[] {
  let client = new TestWatcher(b, everything, undefined, initial);
  b.clock.advance(400);
  expect(client.received.length).toBeGreaterThan(0);
  const reported: Change[] = [];
  for (const s of steps) {
    if (s.kind === "put") b.put(s.key);
    else if (s.kind === "split") b.split(s.key, s.reported);
    else if (s.kind === "merge") b.mergeAt(s.key, s.intoLeft, s.reported);
    else if (s.kind === "wait") b.clock.advance(s.ms);
    else if (s.kind === "slow") client.resume(s.capacity);
    else {
      // The client received everything up to a recent event, and lost the rest.
      const upTo = Math.max(client.received.length - s.back, 1);
      const { token } = client.received[upTo - 1] ?? { token: "" };
      expect(token.length).toBeLessThanOrEqual(tokenCharsMax);
      client.received.length = upTo;
      reported.push(...client.changes);
      client.close();
      if (s.elsewhere !== undefined) b.switchRouter(s.elsewhere);
      client = new TestWatcher(b, everything, token);
      b.clock.advance(s.back);
      for (let ms = 0; client.received.length === 0 && ms < 5_000; ms += 10) b.clock.advance(10);
      expect(client.ended).toBeUndefined();
    }
  }
  client.resume(Number.POSITIVE_INFINITY);
  b.clock.advance(20_000);
  expect(client.ended).toBeUndefined();
  if (initial)
    expect(
      client.received.some(({ event }) => event.kind === "progress" && event.ready) || reported.length > 0,
    ).toBe(true);
  return [...reported, ...client.changes];
}

/** Each key's revisions, in delivery order. */
function revisionsOf(changes: readonly Change[]): Map<string, number[]> {
  const found = new Map<string, number[]>();
  for (const { key, revision } of changes) {
    const text = String(Buffer.from(key));
    found.set(text, [...(found.get(text) ?? []), revision]);
  }
  return found;
}

const courses = (keys: readonly string[], shards: number, length: number): fc.Arbitrary<Course> =>
  fc.record({
    boundaries: fc.subarray(keys.slice(1), { minLength: shards }),
    steps: fc.array(stepOn(fc.constantFrom(...keys)), { maxLength: length, size: "max" }),
    seed: fc.nat(),
  });

const seeds = Number(process.env["SEEDS"] ?? 1);

describe.each([
  { name: "few shards", course: courses(keys, 0, 80), numRuns: 30 * seeds },
  { name: "more shards than fit in a token", course: courses(many, 62, 200), numRuns: 3 * seeds },
])("$name, over splits, merges and reconnects (R27)", ({ course, numRuns }) => {
  it("every change is delivered once, in order per key", async () => {
    const property = fc.property(course, ({ boundaries, steps, seed }) => {
      const b = new WatchFixture(seededRandom(seed), boundaries);
      const reported = revisionsOf(follow(b, steps, false));
      expect(reported).toEqual(revisionsOf(b.changes));
    });
    await fc.assert(property, { numRuns });
  });

  it("with the initial state: one version of each key, then all its later changes", async () => {
    const property = fc.property(course, ({ boundaries, steps, seed }) => {
      const b = new WatchFixture(seededRandom(seed), boundaries);
      for (const key of ["a", "c", "d", "f", "k01", "k20", "k21", "k50"]) b.put(key);
      const reported = revisionsOf(follow(b, steps, true));
      for (const [key, all] of revisionsOf(b.changes)) {
        const known = reported.get(key) ?? [];
        expect(known.length).toBeGreaterThan(0);
        expect(known).toEqual(all.slice(-known.length));
      }
    });
    await fc.assert(property, { numRuns });
  });
});

describe("an initial state of many small shards (R27)", () => {
  it("reads the shards after the first together", () => {
    const b = new WatchFixture(seededRandom(1), keys.slice(1));
    for (const key of keys) b.put(key);
    const client = new TestWatcher(b, everything, undefined, true);
    b.clock.advance(400);
    expect(client.changes.map(name)).toEqual(b.changes.map(name));
    expect([b.scans.length, new Set(b.scans.map(({ atMs }) => atMs)).size]).toEqual([keys.length, 2]);
  });

  it("has one version of each key and all its later changes, under writes, splits and merges", () => {
    for (let seed = 0; seed < 60; seed++) {
      const random = seededRandom(seed);
      const b = new WatchFixture(random, keys.slice(2));
      const anyKey = (): string => keys[random.below(keys.length)]!;
      for (const key of keys) b.put(key);
      const client = new TestWatcher(b, everything, undefined, true);
      for (let ms = 0; ms < 60; ms++) {
        b.put(anyKey());
        if (random.chance(0.03)) b.split(anyKey(), random.chance(0.5));
        if (random.chance(0.03)) b.mergeAt(anyKey(), random.chance(0.5), random.chance(0.5));
        if (random.chance(0.05)) client.resume(1 + random.below(8));
        b.clock.advance(1);
      }
      client.resume(Number.POSITIVE_INFINITY);
      b.clock.advance(2_000);
      const reported = revisionsOf(client.changes);
      for (const [key, all] of revisionsOf(b.changes)) {
        const known = reported.get(key) ?? [0];
        expect(known, `key ${key} of seed ${seed}`).toEqual(all.slice(-known.length));
      }
    }
  });
});
