import fc from "fast-check";
import { describe, expect, it, vi } from "vitest";
import type { Change } from "#proto";
import { seededRandom } from "#runtime";
import { table } from "../testing/fixture.ts";
import { everything, Listening, WatchBench } from "../testing/watch-fixture.ts";
import { decodeToken, encodeToken, tokenCharsMax } from "./token.ts";

const name = ({ key, revision }: Change): string => `${Buffer.from(key)}@${revision}`;
const many = Array.from({ length: 75 }, (_, i) => `k${String(i).padStart(2, "0")}`);

describe("a watch", () => {
  it("says first that it goes on, then what changes", () => {
    const b = new WatchBench(seededRandom(1), ["m"]);
    b.put("a");
    const client = new Listening(b, everything);
    b.clock.advance(100);
    expect(client.heard.map(({ event }) => event)).toEqual([{ kind: "progress", ready: false }]);
    b.put("a");
    b.put("z", "delete");
    b.clock.advance(100);
    expect(client.changes.map(name)).toEqual(b.changes.slice(1).map(name));
    b.clock.advance(5_000);
    expect(client.heard.filter(({ event }) => event.kind === "progress").length).toBeGreaterThan(1);
  });

  it("goes on behind a token, though what it was told of has split off since", () => {
    const b = new WatchBench(seededRandom(1), ["m"]);
    const first = new Listening(b, everything);
    b.clock.advance(100);
    b.put("d");
    b.clock.advance(100);
    first.close();
    b.split("c", true);
    b.put("e");
    const second = new Listening(b, everything, first.heard.at(-1)?.token);
    b.clock.advance(3_000);
    expect(second.changes.map(name)).toEqual(b.changes.slice(1).map(name));
  });

  it("tells nothing twice through a router that has not heard of the split before the token", () => {
    const b = new WatchBench(seededRandom(1), ["m"]);
    const first = new Listening(b, everything);
    b.clock.advance(100);
    b.split("c", true);
    b.put("d");
    b.clock.advance(100);
    first.close();
    b.goElsewhere(1);
    b.put("e");
    const second = new Listening(b, everything, first.heard.at(-1)?.token);
    b.clock.advance(3_000);
    expect(second.changes.map(name)).toEqual(b.changes.slice(1).map(name));
  });

  it.each(Array.from({ length: 20 }, (_, seed) => seed))(
    "misses nothing of a shard that has taken over another (seed %i)",
    (seed) => {
      const random = seededRandom(seed);
      const b = new WatchBench(random, ["m"]);
      const client = new Listening(b, everything);
      b.clock.advance(500);
      b.freeze(2);
      b.clock.advance(100);
      b.merge(2, 1);
      for (let ms = 0; ms < 300; ms++) {
        if (random.chance(0.3)) b.put(random.chance(0.1) ? "c" : "p");
        b.clock.advance(1);
        b.tell();
      }
      b.clock.advance(5_000);
      expect(client.ended).toBeUndefined();
      expect(client.changes.map(name)).toEqual(b.changes.map(name));
    },
  );

  it("ends with its keyspace, also where another one has its name by then", () => {
    const b = new WatchBench(seededRandom(1));
    const client = new Listening(b, everything);
    b.clock.advance(100);
    expect(client.ended).toBeUndefined();
    b.cache.applyTable(table(100, [], { keyspaces: [{ ...b.keyspace, id: 2 }] }));
    expect(client.ended).toBe("unavailable");
  });
});

describe("a token of another history (R27, R43)", () => {
  /** Has a watch of all keys issue a token. */
  function issue(b: WatchBench): string {
    const client = new Listening(b, everything);
    b.clock.advance(1_000);
    client.close();
    return client.heard.at(-1)?.token ?? "";
  }

  /** The token as a build of cluster version 4 issues it. */
  function withoutOrigin(token: string): string {
    const { selection, standing } = decodeToken(token) ?? expect.unreachable();
    return encodeToken(selection, { standing });
  }

  function resume(b: WatchBench, token: string, ranges = everything): string | undefined {
    const client = new Listening(b, ranges, token);
    b.clock.advance(1_000);
    return client.heard.length > 0 ? "resumed" : client.ended;
  }

  it.each([1, 63, 64, 65])("is compacted in another cluster with the same %i shards", (shards) => {
    const b = new WatchBench(seededRandom(1), many.slice(0, shards - 1));
    const token = issue(b);
    expect(resume(b, token)).toBe("resumed");
    vi.spyOn(b.cache, "clusterId", "get").mockReturnValue("another");
    expect(resume(b, token)).toBe("compacted");
  });

  it("is compacted once its keyspace is re-created, and a bad parameter while that keyspace exists", () => {
    const b = new WatchBench(seededRandom(1));
    const token = issue(b);
    expect(resume(b, token, [{ start: Buffer.from("a"), end: Buffer.from("b") }])).toBe("bad_parameter");
    const recreated = { ...b.keyspace, id: 2 };
    b.cache.applyTable(table(100, [], { keyspaces: [{ ...b.keyspace, name: "other" }, recreated] }));
    expect(resume(b, token)).toBe("bad_parameter");
    b.cache.applyTable(table(101, [], { keyspaces: [recreated] }));
    expect(resume(b, token)).toBe("compacted");
  });

  it("without an origin resumes, unless the keyspace has been recovered", () => {
    const b = new WatchBench(seededRandom(1), ["m"]);
    const token = withoutOrigin(issue(b));
    b.put("a");
    const client = new Listening(b, everything, token);
    b.clock.advance(1_000);
    expect(client.changes.map(name)).toEqual(b.changes.map(name));
    b.cache.applyTable(table(100, [], { keyspaces: [{ ...b.keyspace, recoveredMicros: 1 }] }));
    expect(resume(b, token)).toBe("compacted");
  });

  it("without an origin resumes with all of its 64 shards named", () => {
    const b = new WatchBench(seededRandom(1), many.slice(0, 63));
    const { selection } = decodeToken(issue(b)) ?? expect.unreachable();
    for (const key of many) b.put(key);
    const marks = new Map([...b.shards].map(([id, { clock }]) => [id, clock]));
    const token = encodeToken(selection, { standing: { floor: Math.min(...marks.values()), marks } });
    for (const key of many) b.put(key);
    const client = new Listening(b, everything, token);
    b.clock.advance(10_000);
    expect(revisionsOf(client.changes)).toEqual(revisionsOf(b.changes.slice(many.length)));
  });
});

const keys = ["a", "b", "c", "d", "e", "f", "g", "h"];

type Step =
  | { readonly kind: "put"; readonly key: string }
  | { readonly kind: "split"; readonly key: string; readonly told: boolean }
  | { readonly kind: "wait"; readonly ms: number }
  | { readonly kind: "again"; readonly back: number; readonly elsewhere: number | undefined }
  | { readonly kind: "slow"; readonly room: number };

const stepOn = (key: fc.Arbitrary<string>): fc.Arbitrary<Step> =>
  fc.oneof(
    { weight: 6, arbitrary: fc.record({ kind: fc.constant("put" as const), key }) },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant("split" as const), key, told: fc.boolean() }) },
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
      arbitrary: fc.record({ kind: fc.constant("slow" as const), room: fc.integer({ min: 1, max: 4 }) }),
    },
  );

interface Course {
  readonly boundaries: readonly string[];
  readonly steps: readonly Step[];
  readonly seed: number;
}

/** Keys change, shards split, and clients come and go. @returns what was told, and all there was */
function follow(b: WatchBench, steps: readonly Step[], initial: boolean): readonly Change[] {
  let client = new Listening(b, everything, undefined, initial);
  b.clock.advance(400);
  expect(client.heard.length).toBeGreaterThan(0);
  const told: Change[] = [];
  for (const s of steps) {
    if (s.kind === "put") b.put(s.key);
    else if (s.kind === "split") b.split(s.key, s.told);
    else if (s.kind === "wait") b.clock.advance(s.ms);
    else if (s.kind === "slow") client.resume(s.room);
    else {
      // The client saw all up to one of its last events, and lost the rest.
      const upTo = Math.max(client.heard.length - s.back, 1);
      const { token } = client.heard[upTo - 1] ?? { token: "" };
      expect(token.length).toBeLessThanOrEqual(tokenCharsMax);
      client.heard.length = upTo;
      told.push(...client.changes);
      client.close();
      if (s.elsewhere !== undefined) b.goElsewhere(s.elsewhere);
      client = new Listening(b, everything, token);
      b.clock.advance(s.back);
      if (client.heard.length === 0) b.clock.advance(2_000);
      expect(client.ended).toBeUndefined();
    }
  }
  client.resume(Number.POSITIVE_INFINITY);
  b.clock.advance(10_000);
  if (initial)
    expect(
      client.heard.some(({ event }) => event.kind === "progress" && event.ready) || told.length > 0,
    ).toBe(true);
  return [...told, ...client.changes];
}

/** In the order in which they came. */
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

describe.each([
  { name: "few shards", course: courses(keys, 0, 80), numRuns: 150 },
  { name: "more shards than a token has room for", course: courses(many, 62, 200), numRuns: 12 },
])("$name, over splits and reconnects", ({ course, numRuns }) => {
  it("every change is told once, in the order of its key", () => {
    const property = fc.property(course, ({ boundaries, steps, seed }) => {
      const b = new WatchBench(seededRandom(seed), boundaries);
      const told = revisionsOf(follow(b, steps, false));
      expect(told).toEqual(revisionsOf(b.changes));
    });
    fc.assert(property, { numRuns });
  });

  it("with the initial state: each key as it was once, then all that became of it", () => {
    const property = fc.property(course, ({ boundaries, steps, seed }) => {
      const b = new WatchBench(seededRandom(seed), boundaries);
      for (const key of ["a", "c", "d", "f", "k01", "k20", "k21", "k50"]) b.put(key);
      const told = revisionsOf(follow(b, steps, true));
      for (const [key, all] of revisionsOf(b.changes)) {
        const known = told.get(key) ?? [];
        expect(known.length).toBeGreaterThan(0);
        expect(known).toEqual(all.slice(-known.length));
      }
    });
    fc.assert(property, { numRuns });
  });
});
