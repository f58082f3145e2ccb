// @module-tag slow
import { describe, expect, it } from "vitest";
import { prefixEnd } from "#proto";
import type { WatchIntent } from "#router/routing";
import type { AssembledNode } from "../mod.ts";
import { TestCluster } from "../testing/cluster.ts";

const names = ["n1", "n2", "n3"];
const shards = 4;

/** A watch of one prefix. */
class Watcher {
  readonly keys: string[] = [];
  /** When the last change arrived. */
  changedMs = 0;
  isOpen = false;
  end: string | undefined;
  close = (): void => {};

  constructor(c: TestCluster, node: AssembledNode, prefix: string, more: Partial<WatchIntent> = {}) {
    const start = Buffer.from(prefix);
    const ranges = [{ start, end: prefixEnd(start) ?? expect.unreachable() }];
    node.router.watch(
      { keyspace: "default", ranges, values: true, initial: false, timeoutMs: 3_000, ...more },
      {
        started: (watch) => {
          this.close = () => watch.close();
        },
        event: (event) => {
          this.isOpen = true;
          if (event.kind === "progress") return true;
          for (const { key } of event.kind === "change" ? [event] : event.changes)
            this.keys.push(String(Buffer.from(key)));
          this.changedMs = c.clock.nowMs();
          return true;
        },
        ended: (code) => {
          this.end = code;
        },
      },
    );
  }
}

function clusterOf(partition: "hash" | "range"): TestCluster {
  return new TestCluster(names, { shards: partition === "hash" ? shards : 1, replicas: 3, partition });
}

function sumOf(c: TestCluster, countOf: (node: AssembledNode) => number): number {
  return [...c.nodes.values()].reduce((sum, node) => sum + countOf(node), 0);
}

const callsOf = (c: TestCluster): number => sumOf(c, ({ router }) => router.stats.attempts);

/** The entries in the logs of all shards. */
function entriesOf(c: TestCluster): number {
  c.until("the followers have caught up", () => c.isCaughtUp);
  return c.shards().reduce((sum, { id }) => sum + (c.any.host.view(id)?.applied ?? 0), 0);
}

/** Returns at the moment of the acknowledgement, whereas `TestCluster.put` returns up to 20 ms later. */
function put(c: TestCluster, key: string, through: AssembledNode): void {
  const outcomes: string[] = [];
  c.write(key, "", ({ kind }) => outcomes.push(kind), through);
  while (outcomes.length === 0) c.clock.step(Number.POSITIVE_INFINITY);
  expect(outcomes).toEqual(["put"]);
}

function openOnAll(c: TestCluster, prefix: string, more: Partial<WatchIntent> = {}): Watcher[] {
  const watchers = [...c.nodes.values()].map((node) => new Watcher(c, node, prefix, more));
  c.until("they watch", () => watchers.every(({ isOpen }) => isOpen));
  return watchers;
}

describe("a lone change", () => {
  it.each([
    ["hash", {}],
    ["range", {}],
    ["range", { ordered: {} }],
  ] as const)("reaches every node within a round trip of its acknowledgement (%s, %o)", (partition, more) => {
    const c = clusterOf(partition);
    const watchers = openOnAll(c, "a/", more);
    for (let n = 1; n <= 20; n++) {
      put(c, `a/${n}`, c.any);
      const acknowledgedMs = c.clock.nowMs();
      c.run(3);
      // A packet takes up to 0.5 ms.
      for (const { keys, changedMs } of watchers) {
        expect(keys.length).toBe(n);
        expect(changedMs - acknowledgedMs).toBeLessThanOrEqual(1);
      }
    }
  });

  it("shares the packet of its acknowledgement", () => {
    const c = clusterOf("range");
    const [shard] = c.shards();
    const follower = [...c.nodes.values()].find(({ host }) => host.view(shard?.id ?? 0)?.role !== "leader")!;
    const watcher = new Watcher(c, follower, "a/");
    c.until("it watches", () => watcher.isOpen);
    for (let n = 1; n <= 20; n++) {
      put(c, `a/${n}`, follower);
      expect(watcher.keys.length).toBe(n);
      c.run(3);
    }
  });

  it("is not held up by the poll of a leader that has failed", () => {
    const c = clusterOf("range");
    const [shard] = c.shards();
    const isLeader = (name: string): boolean => c.node(name).host.view(shard?.id ?? 0)?.role === "leader";
    const [follower = ""] = names.filter((name) => !isLeader(name));
    const watcher = new Watcher(c, c.node(follower), "a/");
    c.until("it watches", () => watcher.isOpen);
    c.crash(names.find(isLeader) ?? "");
    put(c, "a/1", c.node(follower));
    c.run(3);
    expect(watcher.keys).toEqual(["a/1"]);
  });
});

it.each(["hash", "range"] as const)(
  "a change is sent only to the nodes whose watches want it (%s)",
  (partition) => {
    const c = clusterOf(partition);
    const watchers = Array.from(
      { length: 30 },
      (_, n) => new Watcher(c, c.node(names[n % 3] ?? ""), `p${n}/`),
    );
    c.run(3_500);
    const calls = callsOf(c);
    for (const n of watchers.keys()) c.put(`p${n}/k`);
    expect(watchers.map(({ keys }) => keys)).toEqual(watchers.map((_, n) => [`p${n}/k`]));
    // Each put, one poll after it, and a few that the filter lets through.
    expect(callsOf(c) - calls).toBeLessThanOrEqual(2 * watchers.length + 4);
  },
);

describe("R27: a new watch", () => {
  it("delivers no write that was acknowledged before it, although its node's feed has not seen the write", () => {
    const c = clusterOf("range");
    const earlier = openOnAll(c, "a/");
    const later: Watcher[] = [];
    let behind = 0;
    for (const [n, name] of [...names, ...names].entries()) {
      put(c, `a/${n}`, c.node(name));
      behind += earlier.filter(({ keys }) => keys.length <= n).length;
      later.push(...openOnAll(c, "a/"));
    }
    expect(behind).toBeGreaterThan(0);
    c.put("a/last");
    c.run(10);
    for (const [i, { keys }] of later.entries())
      expect(keys).toEqual(earlier[0]?.keys.slice(Math.floor(i / names.length) + 1));
  });
});

describe("2,000 watches that open together on a new cluster", () => {
  const open = (c: TestCluster, more: Partial<WatchIntent> = {}): Watcher[] =>
    Array.from({ length: 2_000 }, (_, n) => new Watcher(c, c.node(names[n % 3] ?? ""), `p${n}/`, more));

  it("share their calls, and one log entry for each shard", () => {
    const c = clusterOf("hash");
    const entries = entriesOf(c);
    const calls = callsOf(c);
    const watchers = open(c);
    c.run(50);
    expect(watchers.filter(({ isOpen }) => isOpen).length).toBe(watchers.length);
    // For each shard and node: the start, its redirection to the leader, and the feed's poll.
    expect(callsOf(c) - calls).toBeLessThanOrEqual(3 * shards * names.length);
    expect(entriesOf(c) - entries).toBe(shards);
  });

  it("share that entry also if they start after a revision, as Consul's blocking queries do", () => {
    const c = clusterOf("range");
    const entries = entriesOf(c);
    const watchers = open(c, { after: c.clock.wallMicros() + 1_000_000 });
    c.until("they watch", () => watchers.every(({ isOpen }) => isOpen));
    expect(entriesOf(c) - entries).toBe(1);
  });
});
