// @module-tag slow
import { setTimeout as delay } from "node:timers/promises";
import { afterAll, beforeAll, expect, it } from "vitest";
import { Kvorum } from "#client";
import { underLoad } from "../support/client/admin.ts";
import { printFigure } from "../support/figures.ts";
import { runPage } from "../support/launcher/browser.ts";
import { browserPath } from "../support/launcher/chromium.ts";
import { Cluster } from "../support/launcher/cluster.ts";
import { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";
import { type AcknowledgedChange, watchViolations } from "../support/workload/watcher.ts";

/** By default two nodes are killed. With this set, nodes are killed in turn for that long. */
const killMs = Number(process.env["KILL_SECONDS"] ?? 0) * 1_000;
const workers = 6;
const pauseMs = 100;

const scope = new Scope();
let cluster: Cluster;
let kv: Kvorum;

beforeAll(async () => {
  cluster = await Cluster.startHealthy({
    folder: scope.folder(),
    shards: 3,
    defer: (end) => scope.defer(end),
  });
  kv = new Kvorum({ urls: cluster.clients.map(({ port }) => `http://127.0.0.1:${port}`) });
});

afterAll(() => scope.end());

it("while nodes are killed in turn no call fails: counters are exact, and a watch receives every change once", async () => {
  const delivered = new Map<string, number[]>();
  const written = new Map<string, number[]>();
  const end = new AbortController();
  let isWatching = false;
  async function listen(): Promise<void> {
    for await (const change of kv.watch({ prefix: "log/" }, { signal: end.signal })) {
      if (change.type === "ready") isWatching = true;
      else if (change.type === "put") note(delivered, change.entry.key, change.entry.revision);
      else throw new Error(`unexpected change: ${change.type}`);
    }
  }
  const watching = listen().catch((error: unknown) => {
    if (!end.signal.aborted) throw error;
  });
  await until("the watch has begun", () => isWatching);

  const load = { calls: 0, pauseMs };
  let longestMs = 0;
  let isOver = false;
  async function work(worker: number): Promise<void> {
    for (let turn = 1; !isOver; turn++) {
      const startMs = performance.now();
      await kv.increment("visits");
      await kv.update(`turns/${worker % 3}`, (old) => Number(old) + 1);
      const { revision } = await kv.put(`log/${worker}`, { turn });
      note(written, `log/${worker}`, revision);
      longestMs = Math.max(longestMs, performance.now() - startMs);
      load.calls += 1;
      await delay(load.pauseMs);
    }
  }
  const working = Promise.all(Array.from({ length: workers }, (_, i) => work(i)));
  // The race fails the test as soon as a call fails.
  await Promise.race([working, killInTurn(load)]);
  isOver = true;
  await working;

  const [visits, ...turns] = await kv.getMany(["visits", "turns/0", "turns/1", "turns/2"]);
  expect(visits?.value).toBe(String(load.calls));
  expect(turns.reduce((sum, entry) => sum + Number(entry?.value), 0)).toBe(load.calls);
  await until("the watch has received the last change", () =>
    [...written].every(([key, revisions]) => delivered.get(key)?.at(-1) === revisions.at(-1)),
  );
  end.abort();
  await watching;
  const done = new Map<string, AcknowledgedChange[]>();
  for (const [key, revisions] of written)
    done.set(
      key,
      revisions.map((revision) => ({ revision, isDelete: false })),
    );
  expect(watchViolations({ name: "the watch", delivered, violations: [] }, done, true)).toEqual([]);
  printFigure(`${3 * load.calls} calls; the longest turn of three took ${Math.round(longestMs)} ms`);
});

it("a page from another origin gets, puts and watches", async ({ skip }) => {
  skip(browserPath === undefined, "there is no Chromium");
  const reported = await runPage({
    folder: scope.folder(),
    async script(origin) {
      const router = cluster.router(1, ["--cors-origin", origin]);
      router.start();
      await router.untilReady();
      return `
        import { Kvorum } from "/client/mod.js";
        const kv = new Kvorum("${router.client.url}");
        const before = await kv.get("page/a");
        for await (const change of kv.watch({ prefix: "page/" })) {
          if (change.type === "ready") await kv.put("page/a", { from: "a page" });
          else {
            const { value, revision } = await kv.get("page/a");
            const taken = await kv.put("page/a", 1, { ifAbsent: true });
            tell({ before, watched: change.entry.value, value, isCurrent: taken.current === revision });
            break;
          }
        }`;
    },
  });
  expect(reported).toEqual({
    before: null,
    watched: { from: "a page" },
    value: { from: "a page" },
    isCurrent: true,
  });
});

async function killInTurn(load: { calls: number; pauseMs: number }): Promise<void> {
  const untilCalls = async (what: string, count: number): Promise<void> => {
    const before = load.calls;
    await until(what, () => load.calls > before + count);
  };
  const endMs = performance.now() + killMs;
  for (let turn = 0; turn < 2 || performance.now() < endMs; turn++) {
    // The cluster cannot lose two nodes at once.
    if (turn > 0) await cluster.untilHealthy(underLoad);
    const victim = cluster.members[turn % cluster.members.length];
    // Without pauses, every worker has a call in flight when the node dies.
    load.pauseMs = 0;
    await untilCalls("all workers are busy", 2 * workers);
    await victim?.kill();
    load.pauseMs = pauseMs;
    await untilCalls("calls go on without it", 3 * workers);
    victim?.start();
  }
}

function note(revisions: Map<string, number[]>, key: string, revision: number): void {
  revisions.set(key, [...(revisions.get(key) ?? []), revision]);
}
