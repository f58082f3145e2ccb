// @module-tag slow
import { describe, expect, it } from "vitest";
import type { DumpOutcome, DumpPage, DumpReader } from "#router/routing";
import type { AssembledNode } from "../mod.ts";
import { TestCluster } from "../testing/cluster.ts";

type Opened = Exclude<DumpOutcome, { kind: "failed" }>;
type View = Pick<DumpReader, "next" | "close">;

class Cluster extends TestCluster {
  open(start: Uint8Array, through: AssembledNode): Opened {
    const intent = { keyspace: "default", start, timeoutMs: 5_000 };
    const outcome = this.wait<DumpOutcome>("a view", (done) => through.router.dump(intent, done));
    if (outcome.kind !== "opened") throw new Error(JSON.stringify(outcome));
    return outcome;
  }

  page(view: View): DumpPage {
    return this.wait("a page", (done) => view.next(done));
  }

  /** Writes to all keys at once. */
  putAll(keys: readonly string[], value: string): void {
    let open = keys.length;
    for (const key of keys)
      this.write(key, value, ({ kind }) => {
        expect(kind).toBe("put");
        open -= 1;
      });
    this.until("all are written", () => open === 0);
  }
}

const keys = Array.from({ length: 3_000 }, (_, i) => `k${i}`);
const made = (): Cluster => new Cluster(["n1", "n2", "n3"], { shards: 2, replicas: 3, partition: "hash" });

describe("a shard dump", () => {
  it("is unaffected by writes while its pages are read, and the parts tile the keyspace", () => {
    const c = made();
    c.putAll(keys, "before");
    const found = new Map<string, string>();
    let start: Uint8Array = Uint8Array.of(0);
    let parts = 0;
    do {
      const { dump: view, end, revision } = c.open(start, c.node(`n${(parts % 3) + 1}`));
      for (let isLast = false; !isLast;) {
        c.putAll(keys.slice(0, 200), "meanwhile");
        const page = c.page(view);
        if (page.kind === "gone") throw new Error(page.detail);
        for (const { key, stored } of page.rows) {
          expect(stored.revision).toBeLessThanOrEqual(revision);
          found.set(Buffer.from(key.subarray(2)).toString(), Buffer.from(stored.value).toString());
        }
        ({ isLast } = page);
      }
      parts += 1;
      start = end;
    } while (start.length > 0);
    expect(parts).toBe(2);
    expect([...found.keys()].sort()).toEqual([...keys].sort());
    const own = new Set(keys.slice(0, 200));
    expect([...found].filter(([key, value]) => value !== "before" && !own.has(key))).toEqual([]);
    expect([...found.values()]).toContain("meanwhile");
  });

  it("R41: is rejected while eight are open on its node", () => {
    const c = new Cluster(["n1"], { shards: 1, replicas: 1, partition: "hash" });
    const open = (): Opened => c.open(Uint8Array.of(0), c.node("n1"));
    const [first] = Array.from({ length: 8 }, open);
    expect(open).toThrow('"rejectedBy":"open_dumps"');
    first?.dump.close();
    expect(open().kind).toBe("opened");
  });

  it("is released if the next page is not requested in time", () => {
    const c = made();
    c.putAll(keys, "v");
    const { dump: view } = c.open(Uint8Array.of(0), c.node("n1"));
    expect(c.page(view)).toMatchObject({ kind: "page", isLast: false });
    c.clock.advance(31_000);
    expect(c.page(view)).toMatchObject({ kind: "gone", detail: "the replica released the dump" });
  });
});
