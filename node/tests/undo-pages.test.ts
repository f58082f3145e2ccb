import { beforeAll, describe, expect, it, onTestFinished, vi } from "vitest";
import type { TxnOp } from "#proto";
import type { UndoIntent, UndoOutcome, UndoPosition } from "#router/routing";
import { seededRandom } from "#runtime";
import { of } from "../testing/txn-cluster.ts";
import { type Options, put, type Results, remove, touch, UndoFixture } from "../testing/undo-fixture.ts";

type Page = Extract<UndoOutcome, { kind: "undone" }>;

const budget = { listings: 2, versions: 20 };
const attribution = { by: "", action: "undo-pages" };
const repeated = (key: string, count: number): TxnOp[] =>
  Array.from({ length: count }, (_, i) => put(key, `${i}`));
const pageOf = (outcome: UndoOutcome): Page =>
  outcome.kind === "undone" ? outcome : expect.unreachable(outcome.detail);
const withoutPrefix = (results: Results): Results =>
  Object.fromEntries(Object.entries(results).map(([key, value]) => [key.replace(/^.*\//, ""), value]));

describe.each(["hash", "range"] as const)("R139: the pages of an undo in a %s keyspace", (partition) => {
  let f: UndoFixture;
  beforeAll(() => {
    f = new UndoFixture(partition);
  });

  /** Sends every page twice, as if its first response had been lost, and repeats those that fail. */
  const undoTwice = (prefix: string, options: Options): Results => {
    const results: Results = {};
    const request = { ...options, attribution, untilMicros: f.clock.wallMicros() };
    f.clock.advance(1);
    let rest: UndoPosition | undefined;
    for (let pages = 1; ; pages++) {
      f.page(prefix, { ...request, rest });
      const page = f.page(prefix, { ...request, rest });
      expect(pages).toBeLessThan(1_000);
      if (page.kind === "failed") continue;
      for (const { key, result } of page.keys) {
        const text = Buffer.from(key).toString();
        results[text] = text in results ? "twice" : result;
      }
      ({ rest } = page);
      if (rest === undefined) return results;
      options.afterPage?.(pages);
    }
  };

  /** The versions that reach the router, for each listing. */
  const watchListings = (): number[] => {
    const { router } = f.front;
    const versions = router.versions.bind(router);
    const sizes: number[] = [];
    const spy = vi.spyOn(router, "versions").mockImplementation((intent, done) =>
      versions(intent, (outcome) => {
        sizes.push(outcome.kind === "failed" ? 0 : outcome.versions.length);
        done(outcome);
      }),
    );
    onTestFinished(() => spy.mockRestore());
    return sizes;
  };

  it("gives the results and the values of one large page, wherever small ones end", () => {
    const seen = new Set<string>();
    for (let seed = 1; seed <= Number(process.env["SEEDS"] ?? 6); seed++) {
      const random = seededRandom(seed);
      const [large, small] = [`large${seed}/`, `small${seed}/`];
      let by = "good";
      for (let i = 0; i < 30; i++) {
        if (random.chance(0.3)) by = by === "good" ? "bad" : "good";
        const keys = [...new Set([random.below(5), ...(random.chance(0.15) ? [random.below(5)] : [])])];
        const kinds = keys.map(() => random.below(4));
        for (const prefix of [large, small]) {
          f.clock.advance(1);
          const opOf = (key: number, at: number): TxnOp =>
            kinds[at] === 0 ? remove(prefix + key) : put(prefix + key, `${i % 7}`);
          f.as(by, ...keys.map(opOf));
        }
      }
      f.clock.advance(1);
      const type = ([undefined, undefined, "put", "delete"] as const)[random.below(4)];
      const tiny = { type, budget: { listings: 1, versions: 1 + (seed % 3) } };
      const expected = withoutPrefix(f.undo(large, { type }));
      expect(withoutPrefix(f.undo(small, { ...tiny, isDryRun: true })), `seed ${seed}`).toEqual(expected);
      expect(withoutPrefix(undoTwice(small, tiny)), `seed ${seed}`).toEqual(expected);
      expect(withoutPrefix(f.contents(small)), `seed ${seed}`).toEqual(withoutPrefix(f.contents(large)));
      for (const result of Object.values(expected)) seen.add(result);
    }
    expect([...seen]).toEqual(expect.arrayContaining(["restored", "changed", "linked"]));
  });

  it("leaves the versions of a busy key that it does not select in the shard", () => {
    f.as("good", put("b/a"), put("b/z"), put("b/once"));
    f.each("good", repeated("b/hits", 300));
    f.as("bad", remove("b/a"), remove("b/z"));
    f.as("bad", remove("b/once"));
    f.each("good", [...repeated("b/hits", 300), ...repeated("b/once", 300)]);
    f.as("good", remove("b/once"));
    f.as("good", put("b/once"));
    const sizes = watchListings();
    const afterPage = (): void => f.each("good", repeated("b/hits", 50));
    const results = f.undo("b/", { budget, afterPage });
    expect(results).toEqual({ "b/a": "restored", "b/z": "restored", "b/once": "unchanged" });
    expect(sizes.reduce((sum, size) => sum + size)).toBeLessThan(300);
  });

  it("reverts a key with more versions than a page reads, through a failover", () => {
    f.as("good", put("l/hits"));
    f.each("bad", repeated("l/hits", 400));
    const sizes = watchListings();
    const first = pageOf(f.page("l/", { budget, isDryRun: true }));
    expect(first).toMatchObject({ keys: [], rest: { start: { summary: {} } } });
    // Two listings check the window, and three find the rows of the summary again.
    expect(sizes.length).toBeLessThanOrEqual(2 + budget.listings + 3);
    const nodes = [...f.nodes.keys()];
    const afterPage = (page: number): void => {
      const [stopped, next] = [nodes[page / 2 - 2], nodes[page / 2 - 1]];
      if (stopped !== undefined) f.start(stopped);
      if (stopped !== undefined) f.until("it is back", () => f.isHealthy);
      if (next !== undefined) f.crash(next);
    };
    expect(undoTwice("l/", { budget, afterPage })).toEqual({ "l/hits": "restored" });
    expect(f.values("l/hits")).toEqual(["old"]);
  });

  it("R78: takes neither a key nor a selected change from a position that a client has altered", () => {
    f.as("good", put("p/in"), put("q/out"));
    f.each("bad", [...repeated("p/in", 60), ...repeated("q/out", 60)]);
    const { rest: outside } = pageOf(f.page("q/", { budget }));
    expect(outside?.start?.summary).toBeDefined();
    const foreign = pageOf(f.page("p/none", { rest: outside }));
    expect([foreign.keys, f.values("q/out")]).toEqual([[], ["59"]]);

    const { rest } = pageOf(f.page("p/", { budget }));
    const { start } = rest ?? expect.unreachable();
    const { run, ...summary } = start?.summary ?? expect.unreachable();
    f.as("good", put("p/in", "later"));
    const later = f.get("p/in");
    const lastMicros = later.kind === "found" ? later.stored.revision : expect.unreachable();
    const forged = { ...summary, latestMicros: lastMicros, run: run && { ...run, lastMicros } };
    const position = rest &&
      start && { ...rest, start: { ...start, micros: lastMicros + 1, summary: forged } };
    expect(pageOf(f.page("p/", { rest: position })).keys).toMatchObject([{ result: "changed" }]);
    expect(f.values("p/in")).toEqual(["later"]);
  });

  it("rejects an action that matches nothing, but not the repetition of a finished undo", () => {
    f.as("good", put("n/a"), put("n/b"));
    f.execute(of(touch("n/a", 900_000)), { attribution: { by: "", action: "mistake" } });
    f.each("good", repeated("n/b", 50));
    const selecting = (action: string): Partial<UndoIntent> => ({ by: undefined, action, budget });
    for (const isDryRun of [true, false])
      expect(() => f.undo("n/", { ...selecting("mistaek"), isDryRun })).toThrow(/^not_found: .*"mistaek"/);
    const tiny = { budget: { listings: 1, versions: 1 } };
    expect(f.undo("n/", { ...selecting("mistake"), ...tiny })).toEqual({ "n/a": "restored" });
    expect(f.undo("n/", { ...selecting("mistake"), ...tiny })).toEqual({ "n/a": "unchanged" });
    expect(f.undo("n/", { by: "nobody" })).toEqual({});
  });

  it("R99: reverts a record whose list and definition have long histories, and counts its index keys", () => {
    const definition = JSON.stringify([{ name: "i", generation: 1, state: "ready" }]);
    const entry = (value: string): string => `si!nbff!/s${value}!!`;
    const record = (value: string): TxnOp[] => [
      put("c!records/r", value),
      put("c!lists/r", JSON.stringify([entry(value)])),
      put(`c!index/${entry(value)}`, "r"),
    ];
    f.as("good", put("c!definition", definition));
    f.as("good", ...record("old"));
    f.each("good", Array(150).fill(put("c!definition", definition)));
    f.each("good", Array(150).fill(put("c!lists/r", JSON.stringify([entry("old")]))));
    const before = f.contents("c!");
    f.as("bad", ...record("new"), remove(`c!index/${entry("old")}`));
    expect(pageOf(f.page("c!", { isDryRun: true }))).toMatchObject({
      keys: [{ result: "restored" }],
      indexKeys: 3,
    });
    expect(undoTwice("c!", { budget })).toEqual({ "c!records/r": "restored" });
    expect(f.contents("c!")).toEqual(before);
  });
});
