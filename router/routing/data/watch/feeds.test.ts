// @module-tag slow
import * as fc from "fast-check";
import { afterEach, describe, expect, it, vi } from "vitest";
import {
  changesMethod,
  changesRequestCodec,
  encodeChangesResult,
  type KeyRange,
  noBytes,
  prefixEnd,
} from "#proto";
import { seededRandom } from "#runtime";
import { everything, TestWatcher, WatchFixture } from "../../testing/watch-fixture.ts";
import { OrderedWatch } from "./ordered/ordered-watch.ts";
import { listedShardsMax } from "./position-tracker.ts";
import { ShardCursor } from "./shard-cursor.ts";
import { decodeToken } from "./token.ts";
import { Watch } from "./watch.ts";

afterEach(() => {
  vi.restoreAllMocks();
});

function prefix(text: string): readonly KeyRange[] {
  const start = Buffer.from(text);
  return [{ start, end: prefixEnd(start) ?? noBytes }];
}

const pollsOf = (b: WatchFixture): ReturnType<typeof changesRequestCodec.decode>[] =>
  b.rpc.of(changesMethod).map(({ body }) => changesRequestCodec.decode(body));
const keysOf = ({ changes }: TestWatcher): string[] => changes.map(({ key }) => String(Buffer.from(key)));

describe.each([
  { name: "plain", kind: Watch, more: {} },
  { name: "ordered", kind: OrderedWatch, more: { ordered: {} } },
])("among 200 $name watches", ({ kind, more }) => {
  function open(): { b: WatchFixture; clients: TestWatcher[] } {
    const b = new WatchFixture(seededRandom(1));
    const clients = Array.from(
      { length: 200 },
      (_, n) => new TestWatcher(b, prefix(`p${100 + n}/`), undefined, false, more),
    );
    b.clock.advance(100);
    return { b, clients };
  }

  it("a change costs only the one that wants it", () => {
    const { b, clients } = open();
    const take = vi.spyOn(ShardCursor.prototype, "take");
    const advance = vi.spyOn(kind.prototype, "advance");
    b.put("p107/k");
    b.put("other");
    b.clock.advance(100);
    expect(clients.flatMap(({ received }, n) => (received.length > 1 ? n : []))).toEqual([7]);
    expect([take.mock.calls.length, advance.mock.calls.length]).toEqual([1, 1]);
  });

  it("a route table without a split or merge costs none", () => {
    const { b } = open();
    const advance = vi.spyOn(kind.prototype, "advance");
    b.tell();
    expect(advance).not.toHaveBeenCalled();
  });

  it("all open with one request, and the feed's poll is replaced once for each shorter prefix", () => {
    const { b } = open();
    const ranges = pollsOf(b).map(({ start, after }) => (after ? String(Buffer.from(start)) : "start"));
    // An ordered feed polls once more, because its first response has the resolved time.
    expect(ranges).toEqual(["start", "p100/", "p10", "p1", "p", ...(kind === OrderedWatch ? ["p"] : [])]);
  });
});

it("R27: the token of an idle watch advances with its feed", () => {
  const b = new WatchFixture(seededRandom(1));
  const idle = new TestWatcher(b, prefix("a"));
  new TestWatcher(b, prefix("b"));
  b.clock.advance(3_500);
  b.put("b");
  b.clock.advance(1_000);
  expect(decodeToken(idle.received.at(-1)?.token ?? "")?.position.floor).toBe(b.changes[0]?.revision);
});

it("R27: a token that is issued while a response is dispatched passes no undelivered change", () => {
  const b = new WatchFixture(seededRandom(1));
  const [first, second] = [new TestWatcher(b, prefix("a")), new TestWatcher(b, prefix("b"))];
  b.clock.advance(100);
  // The second watch has a progress event due, and gets to send it during the first one's delivery.
  second.room = 1;
  b.clock.advance(8_000);
  vi.spyOn(first.received, "push").mockImplementation(() => {
    second.resume(1);
    return 0;
  });
  b.clock.advance(1_500);
  b.put("c");
  b.put("a");
  b.put("b");
  b.clock.advance(100);
  const resumed = new TestWatcher(b, prefix("b"), second.received.at(-1)?.token);
  b.clock.advance(100);
  expect([...keysOf(second), ...keysOf(resumed)]).toEqual(["b"]);
});

describe("a new watch on a shard that has a feed", () => {
  it.each([{}, { ordered: {} }])("does not open on a node that is cut off (%o)", (more) => {
    const b = new WatchFixture(seededRandom(1));
    new TestWatcher(b, everything, undefined, false, more);
    b.clock.advance(100);
    b.shardOf("a").isDown = true;
    // Without an event, the client sends the watch to another node.
    const client = new TestWatcher(b, everything, undefined, true, more);
    b.clock.advance(5_100);
    expect([client.received, client.ended]).toEqual([[], "timeout"]);
  });

  it("opens without waiting for idle feeds, if its token cannot list all shards", () => {
    const boundaries = Array.from({ length: listedShardsMax }, (_, n) => `k${100 + n}`);
    const b = new WatchFixture(seededRandom(1), boundaries);
    new TestWatcher(b, everything);
    b.clock.advance(500);
    b.put("a");
    b.clock.advance(500);
    const client = new TestWatcher(b, everything, undefined, true);
    b.clock.advance(100);
    expect(client.received).not.toEqual([]);
  });

  it("R27: does not share a request that was sent before it", () => {
    const b = new WatchFixture(seededRandom(1));
    const { onCall } = b.rpc;
    // The shard responds at once, and the response takes 20 ms.
    b.rpc.onCall = (call) => {
      const { reply } = call;
      call.reply = (body) => b.clock.after(20, () => reply(body));
      onCall(call);
    };
    new TestWatcher(b, everything);
    b.clock.advance(10);
    b.put("a");
    const client = new TestWatcher(b, everything);
    b.clock.advance(100);
    b.put("b");
    b.clock.advance(100);
    expect(keysOf(client)).toEqual(["b"]);
  });

  it.each([false, true])("R27: does not start at the future revision of a token (initial: %s)", (initial) => {
    const b = new WatchFixture(seededRandom(1));
    new TestWatcher(b, everything, undefined, false, { after: b.clock.wallMicros() + 5_000_000 });
    b.clock.advance(100);
    const client = new TestWatcher(b, everything, undefined, initial);
    b.clock.advance(100);
    b.put("a");
    b.clock.advance(200);
    expect(keysOf(client)).toEqual(["a"]);
  });
});

it("R39: a watch opens although every response arrives after its request was repeated", () => {
  const b = new WatchFixture(seededRandom(1));
  const { onCall } = b.rpc;
  b.rpc.onCall = (call) => void b.clock.after(call.method === changesMethod ? 1_500 : 0, () => onCall(call));
  const client = new TestWatcher(b, everything);
  b.clock.advance(1_600);
  expect(client.received.length).toBe(1);
});

describe("a filtered poll", () => {
  it("R27: is replaced once when watches of other prefixes open, and they miss no change", () => {
    const b = new WatchFixture(seededRandom(1));
    const outer = ["a", "z"].map((text) => new TestWatcher(b, prefix(text)));
    b.clock.advance(3_100);
    expect(pollsOf(b).at(-1)?.filter).toBeDefined();
    const before = pollsOf(b).length;
    const inner = ["m", "n"].map((text) => new TestWatcher(b, prefix(text)));
    b.clock.advance(50);
    expect(
      pollsOf(b)
        .slice(before)
        .filter(({ after }) => after !== undefined).length,
    ).toBe(1);
    for (const ms of [50, 4_000, 50]) {
      for (const key of "almnz") b.put(key);
      b.clock.advance(ms);
    }
    expect([...outer, ...inner].map((client) => keysOf(client).join(""))).toEqual([
      "aaa",
      "zzz",
      "mmm",
      "nnn",
    ]);
  });
});

describe("while the replicas name each other as the leader", () => {
  function confused(): { b: WatchFixture; client: TestWatcher } {
    const b = new WatchFixture(seededRandom(1));
    const client = new TestWatcher(b, everything);
    b.clock.advance(100);
    b.rpc.onCall = (call) => {
      const hint = encodeChangesResult({ kind: "not_now", detail: "", leader: (call.node % 3) + 1 });
      if (call.method === changesMethod) b.clock.after(1, () => call.reply(hint));
    };
    b.cache.setLeader(1, 1);
    return { b, client };
  }

  it("a feed backs off", () => {
    const { b } = confused();
    b.clock.advance(5_000);
    expect(pollsOf(b).length).toBeLessThan(100);
  });

  it("its watches end in time, so that their clients try another node", () => {
    const { b, client } = confused();
    b.clock.advance(65_000);
    expect(client.ended).toBe("unavailable");
  });
});

it("a feed narrows its poll at a split, also if the same route table names a new leader", () => {
  const b = new WatchFixture(seededRandom(1));
  const clients = ["a", "z"].map((text) => new TestWatcher(b, prefix(text)));
  b.cache.setLeader(1, 3);
  b.clock.advance(100);
  b.split("m", true);
  b.put("a");
  b.put("z");
  b.clock.advance(100);
  expect(clients.map(keysOf)).toEqual([["a"], ["z"]]);
});

it("R27: watches of different prefixes that share feeds each get exactly their changes", async () => {
  const keys = ["a", "aa", "ab", "b", "ba", "c", "ca", "d"];
  const step = fc.record({
    kind: fc.constantFrom(
      "put",
      "put",
      "put",
      "open",
      "open",
      "resume",
      "slow",
      "split",
      "merge",
      "wait",
      "idle",
    ),
    key: fc.constantFrom(...keys),
    n: fc.nat(15),
  });
  const property = fc.property(fc.array(step, { maxLength: 80, size: "max" }), fc.nat(), (steps, seed) => {
    const b = new WatchFixture(seededRandom(seed), ["b"]);
    const watches: { key: string; from: number; earlier: number[]; client: TestWatcher }[] = [];
    const revisionsOf = ({ changes }: TestWatcher): number[] => changes.map(({ revision }) => revision);
    const opened = (key: string, token?: string): TestWatcher => {
      const client = new TestWatcher(b, prefix(key), token);
      while (client.received.length === 0 && client.ended === undefined) b.clock.advance(1);
      return client;
    };
    for (const { kind, key, n } of steps) {
      const watch = watches[n % watches.length];
      if (kind === "put") b.put(key);
      else if (kind === "split") b.split(key, n % 2 === 0);
      else if (kind === "merge") b.mergeAt(key, n < 8, n % 2 === 0);
      else if (kind === "wait" || kind === "idle") b.clock.advance(kind === "wait" ? n : 300 * n);
      else if (kind === "open")
        watches.push({ key, from: b.changes.length, earlier: [], client: opened(key) });
      else if (kind === "slow") watch?.client.resume(1);
      else if (watch !== undefined) {
        watch.client.close();
        watch.earlier.push(...revisionsOf(watch.client));
        watch.client = opened(watch.key, watch.client.received.at(-1)?.token);
      }
    }
    for (const { client } of watches) client.resume(Number.POSITIVE_INFINITY);
    b.clock.advance(10_000);
    for (const { key, from, earlier, client } of watches) {
      const own = b.changes.slice(from).filter((change) => String(Buffer.from(change.key)).startsWith(key));
      expect(client.ended).toBeUndefined();
      expect([...earlier, ...revisionsOf(client)].sort()).toEqual(own.map(({ revision }) => revision).sort());
    }
  });
  await fc.assert(property, { numRuns: 60 });
});

it("a feed narrows its poll after a subscriber has left", () => {
  const b = new WatchFixture(seededRandom(1));
  new TestWatcher(b, prefix("a"), undefined, false, { values: false });
  const wide = new TestWatcher(b, everything);
  b.clock.advance(100);
  wide.close();
  b.clock.advance(3_000);
  expect(pollsOf(b).at(-1)).toMatchObject({
    start: Uint8Array.of(97),
    end: Uint8Array.of(98),
    values: false,
  });
});

it("the feeds of busy shards pause between polls", () => {
  const keys = [..."abcdefgh"];
  const b = new WatchFixture(seededRandom(1), keys.slice(1));
  const client = new TestWatcher(b, everything);
  b.clock.advance(100);
  const before = pollsOf(b).length;
  for (let ms = 0; ms < 200; ms++) {
    if (ms % 4 === 0) for (const key of keys) b.put(key);
    b.clock.advance(1);
  }
  // In each 10 ms: 8 prompt polls, and at most one more for each feed. Without a pause, there would be 400.
  expect(pollsOf(b).length - before).toBeLessThanOrEqual(20 * (8 + keys.length));
  b.clock.advance(500);
  expect(client.changes.length).toBe(b.changes.length);
});
