// @module-tag slow
import { describe, expect, it } from "vitest";
import { TestCluster } from "../testing/cluster.ts";

const mebibyte = 2 ** 20;
const largest = 8 * mebibyte;
const names = ["n1", "n2", "n3"];

/** Position-dependent bytes, so that a misplaced fragment is detected. */
function bytesOf(size: number): Buffer {
  const value = Buffer.alloc(size);
  for (let at = 0; at < size; at += 1_021) value[at] = 1 + ((at * 7 + size) % 251);
  return value;
}

function expectEverywhere(cluster: TestCluster, keys: ReadonlyMap<string, number>): void {
  for (const node of cluster.nodes.values()) {
    for (const [key, size] of keys) {
      const read = cluster.get(key, node);
      expect(read.kind, key).toBe("found");
      if (read.kind === "found") expect(bytesOf(size).equals(read.stored.value), key).toBe(true);
    }
  }
}

describe("values beyond 1 MiB (R29)", () => {
  it("1 byte to 8 MiB: through every node, over a snapshot for a follower, and a restart of all", () => {
    const c = new TestCluster(names, { shards: 2, replicas: 3, partition: "hash" });
    expect(c.admin("config.set", { changes: { max_value_bytes: largest } })).toMatchObject({ kind: "ok" });
    const keys = new Map<string, number>();
    const write = (round: string, sizes: readonly number[]): void => {
      for (const [i, size] of sizes.entries()) {
        const key = `${round}/${size}`;
        const through = [...c.nodes.values()][i % c.nodes.size];
        expect(c.put(key, bytesOf(size), through), key).toMatchObject({ kind: "put" });
        keys.set(key, size);
      }
    };
    write("a", [1, 1_000, mebibyte + 1, largest - 100, largest]);
    expectEverywhere(c, keys);

    const n3 = c.node("n3").nodeId;
    c.crash("n3");
    c.until("n3 is missed", () => c.model?.nodes.get(n3)?.liveness === "suspect");
    write("b", [1, largest]);
    expect(c.admin("snapshot")).toMatchObject({ kind: "ok" });
    c.start("n3");
    c.until("n3 is back", () => c.isHealthy && c.isCaughtUp);
    expect(c.node("n3").host.stats.snapshotsInstalled).toBeGreaterThan(0);

    for (const name of names) c.crash(name);
    for (const name of names) c.start(name);
    c.until("all are back", () => c.nodes.size === 3 && c.isHealthy);
    write("c", [largest]);
    expectEverywhere(c, keys);
  });

  it("are written, several at a time, amid a constant stream of small ones", () => {
    const c = new TestCluster(names, { shards: 4, replicas: 3, partition: "hash" });
    c.admin("config.set", { changes: { max_value_bytes: largest } });
    // About 1 Gbit/s, so that transfers overlap.
    c.network.setDefaultLink({ bytesPerMs: 100_000 });
    const large: string[] = [];
    let small = 0;
    const writeSmall = (n: number): void => {
      if (large.length === 4) return;
      c.write(`small/${n}`, "x", ({ kind }) => {
        expect(kind).toBe("put");
        small += 1;
        writeSmall(n);
      });
    };
    for (let n = 0; n < 16; n++) writeSmall(n);
    for (let n = 0; n < 4; n++) c.write(`large/${n}`, bytesOf(largest), ({ kind }) => large.push(kind));
    c.until("all large ones", () => large.length === 4);
    expect(large).toEqual(["put", "put", "put", "put"]);
    expect(small).toBeGreaterThan(20);
  });

  it("R42: on slow links many clients do not collapse the throughput, and no leader is presumed dead", () => {
    const value = Buffer.alloc(mebibyte, "x");
    const through = (clients: number): { written: number; elections: number } => {
      const c = new TestCluster(names, { shards: 4, replicas: 3, partition: "hash" });
      // Placement must have quiesced. While it is active, its leader can lose its quorum on such links.
      c.clock.advance(1_000);
      // 10 MB/s: a window of 8 MiB would hold up heartbeats for most of a second.
      c.network.setDefaultLink({ bytesPerMs: 10_000 });
      const nodes = [...c.nodes.values()];
      const electionsWon = (): number => nodes.reduce((sum, { host }) => sum + host.stats.electionsWon, 0);
      const electionsBefore = electionsWon();
      let written = 0;
      const write = (n: number): void => {
        c.write(
          `key/${n}`,
          value,
          ({ kind }) => {
            if (kind === "put") written += 1;
            c.clock.after(kind === "put" ? 0 : 200, () => write(n));
          },
          nodes[n % nodes.length],
        );
      };
      for (let n = 0; n < clients; n++) write(n);
      c.clock.advance(5_000);
      return { written, elections: electionsWon() - electionsBefore };
    };
    const few = through(4);
    const many = through(60);
    expect(few.written).toBeGreaterThan(20);
    // 13 to 24 writes complete, depending on the phase of the nodes' timers.
    expect(many.written).toBeGreaterThan(few.written * 0.4);
    expect(many.elections).toBe(0);
  });

  it.each([0, 148, 185].slice(0, Number(process.env["SEEDS"] ?? 1)))(
    "R42: the largest value gets through busy nodes within its timeout: %i ms after the start",
    (afterMs) => {
      const c = new TestCluster(names, { shards: 4, replicas: 3, partition: "hash" });
      c.clock.advance(afterMs);
      c.network.setDefaultLink({ bytesPerMs: 12_500 });
      const nodes = [...c.nodes.values()];
      const values = { small: bytesOf(100), middle: bytesOf(mebibyte / 8), largest: bytesOf(mebibyte) };
      const outcomes = { small: [] as string[], middle: [] as string[], largest: [] as string[] };
      const write = (size: keyof typeof values, n: number): void => {
        const onOutcome = ({ kind }: { readonly kind: string }): void => {
          outcomes[size].push(kind);
          write(size, n);
        };
        c.write(`${size}/${n}`, values[size], onOutcome, nodes[n % nodes.length]);
      };
      for (let n = 0; n < 24; n++) write("middle", n);
      for (let n = 0; n < 3; n++) write("small", n);
      write("largest", 0);
      c.clock.advance(10_000);
      expect(new Set(Object.values(outcomes).flat())).toEqual(new Set(["put"]));
      // 4 to 12 complete, depending on that phase too.
      expect(outcomes.largest.length).toBeGreaterThan(3);
      expect(outcomes.small.length).toBeGreaterThan(60);
      expect(outcomes.middle.filter((kind) => kind === "put").length).toBeGreaterThan(600);
    },
  );
});
