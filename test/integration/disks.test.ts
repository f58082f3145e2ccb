// @module-tag slow
import { createHash, randomBytes } from "node:crypto";
import { existsSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, it } from "vitest";
import { nodesOf } from "../support/client/admin.ts";
import { revisionOf, textOf } from "../support/client/http.ts";
import { readOwnReplica } from "../support/client/local-read.ts";
import { printFigure } from "../support/figures.ts";
import { Cluster, type Member } from "../support/launcher/cluster.ts";
import { traceSyncs, tracingUnavailable } from "../support/launcher/syncs.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

/** The tests share one cluster, and each leaves it healthy. */
const scope = fileScope();
let folder: string;
let cluster: Cluster;

const mebibyte = 2 ** 20;
const largest = 8 * mebibyte;
/** The machine may be busy. */
const timeoutMs = 65_000;

beforeAll(async () => {
  folder = scope.folder();
  cluster = await Cluster.startHealthy({ folder, shards: 2, defer: (end) => scope.defer(end) });
});

const writes = 60;

it("each acknowledged write was synced on a quorum before its response (R2), and the engine's count of syncs is correct", async (context) => {
  const why = tracingUnavailable();
  context.skip(why !== undefined, why);
  const stops = await Promise.all(
    cluster.members.map((member) => traceSyncs(scope, member, join(folder, `${member.name}.strace`))),
  );
  const before = await Promise.all(
    cluster.members.map((member) => member.metric("kvorum_storage_syncs_total")),
  );

  const spans: { readonly startMs: number; readonly endMs: number }[] = [];
  for (let i = 0; i < writes; i++) {
    const { client } = cluster.members[i % 3]!;
    // strace reports wall time. `Date.now()` has whole milliseconds, so the interval is rounded outwards.
    const startMs = Date.now();
    const reply = await client.call("PUT", `/v1/kv/synced/${i}`, { body: `${i}` });
    const endMs = Date.now() + 1;
    expect(reply.status).toBe(200);
    spans.push({ startMs, endMs });
  }
  const after = await Promise.all(
    cluster.members.map((member) => member.metric("kvorum_storage_syncs_total")),
  );
  const seen = await Promise.all(stops.map((stop) => stop()));

  for (const [i, span] of spans.entries()) {
    const nodes = seen.filter((syncs) =>
      syncs.some((s) => s.startMs >= span.startMs && s.endMs <= span.endMs),
    );
    expect(nodes.length, `write ${i} was synced on a quorum`).toBeGreaterThanOrEqual(2);
  }
  for (const [i, member] of cluster.members.entries()) {
    const counted = after[i]! - before[i]!;
    const logSyncs = seen[i]!.filter(({ path }) => path.endsWith(".journal")).length;
    printFigure(`${member.name}: ${counted} synced writes counted, ${logSyncs} syncs of the journal seen`);
    // The trace may contain a few more syncs from before the first and after the last count, but never fewer.
    expect(logSyncs).toBeGreaterThanOrEqual(counted);
    expect(logSyncs - counted).toBeLessThanOrEqual(counted * 0.2 + 10);
  }
  printFigure(`${writes} writes, one after the other, each synced on at least two nodes before its answer`);
});

/** The lines of its output that are plain text and not log records. */
function wordsOf(member: Member): string[] {
  if (!existsSync(member.logPath)) return [];
  return readFileSync(member.logPath, "utf8")
    .split("\n")
    .filter((line) => line !== "" && !line.startsWith("{"));
}

it("an emptied directory under its old name is rejected (R1), as is a second bootstrap (R30); the cluster keeps serving", async () => {
  const n3 = cluster.member("n3");
  expect((await n3.client.call("PUT", "/v1/kv/a", { body: "kept" })).status).toBe(200);
  await n3.kill();
  renameSync(join(folder, "n3"), join(folder, "n3-lost"));

  const emptied = n3.start();
  expect(await emptied.exited).toEqual({ code: 1, signal: null });
  const words = wordsOf(n3);
  expect(words).toHaveLength(1);
  expect(words[0]).toMatch(/^kvorum: .*\bn3\b/);

  const second = cluster.node("n4", ["--bootstrap"]);
  scope.defer(() => second.kill());
  expect(await second.start().exited).toEqual({ code: 1, signal: null });
  expect(wordsOf(second)).toHaveLength(1);
  expect(wordsOf(second)[0]).toMatch(/^kvorum: cluster it already exists/);

  for (const name of ["n1", "n2"]) {
    const reply = await cluster.member(name).client.call("GET", "/v1/kv/a");
    expect(textOf(reply)).toBe("kept");
  }

  // With its disk restored the node regains its identity. --bootstrap is ignored if the directory already
  // holds a node.
  renameSync(join(folder, "n3"), join(folder, "n3-refused"));
  renameSync(join(folder, "n3-lost"), join(folder, "n3"));
  n3.start();
  await cluster.untilHealthy();
  const n1 = cluster.member("n1");
  await n1.terminate();
  n1.start();
  await cluster.untilHealthy();
  expect(textOf(await n1.client.call("GET", "/v1/kv/a"))).toBe("kept");
});

it("values of 1 MiB are replicated, and a follower that was down while the log was compacted catches up by snapshot", async () => {
  const n3 = cluster.member("n3");
  const writers = [cluster.member("n1").client, cluster.member("n2").client];
  await n3.kill();
  // The log is kept for a suspect only up to the shard's size (R9).
  await until("n3 is suspected", async () =>
    (await nodesOf(writers[0]!)).some(({ name, liveness }) => name === "n3" && liveness !== "up"),
  );

  // Overwrite a few keys repeatedly, so that the log is compacted while the state stays small.
  const startMs = performance.now();
  const sums = new Map<string, { readonly sum: string; readonly revision: number }>();
  const each = 12;
  await Promise.all(
    Array.from({ length: 4 }, async (_, lane) => {
      for (let i = 0; i < each; i++) {
        const key = `large/${lane}`;
        const value = randomBytes(mebibyte);
        const reply = await writers[lane % 2]!.call("PUT", `/v1/kv/${key}?timeout=30s`, {
          body: value,
          timeoutMs: 40_000,
        });
        expect(reply.status, reply.body.toString()).toBe(200);
        const sum = createHash("sha256").update(value).digest("hex");
        sums.set(key, { sum, revision: revisionOf(reply) });
      }
    }),
  );
  const wroteMs = performance.now() - startMs;
  printFigure(`${4 * each} values of 1 MiB in ${Math.round(wroteMs)} ms, on two nodes`);

  n3.start();
  await n3.untilReady();
  const readyMs = performance.now();
  await cluster.untilCaughtUp();
  const installed = await n3.metric("kvorum_raft_snapshots_installed_total");
  printFigure(
    `n3 level ${Math.round(performance.now() - readyMs)} ms after it was ready, ${installed} snapshots installed`,
  );
  expect(installed).toBeGreaterThan(0);

  for (const [key, { sum, revision }] of sums) {
    const reply = await readOwnReplica(n3, key, revision);
    expect(createHash("sha256").update(reply.body).digest("hex"), key).toBe(sum);
  }
});

async function allowLargest(): Promise<void> {
  const changed = await cluster.member("n1").client.call("PATCH", "/v1/admin/config", {
    body: JSON.stringify({ max_value_bytes: largest }),
    headers: { "Content-Type": "application/json" },
  });
  expect(changed.status, changed.body.toString()).toBe(200);
}

it("a value of 8 MiB is replicated over NATS, whose packets have 1 MiB, once max_value_bytes allows it (R29)", async () => {
  const [writer, reader] = [cluster.member("n1").client, cluster.member("n2").client];
  const refused = await writer.call("PUT", "/v1/kv/refused", { body: randomBytes(mebibyte + 1) });
  expect(refused.status).toBe(413);
  await allowLargest();
  const value = randomBytes(largest);
  const written = await writer.call("PUT", "/v1/kv/large?timeout=60s", { body: value, timeoutMs });
  expect(written.status, written.body.toString()).toBe(200);
  expect(value.equals((await reader.call("GET", "/v1/kv/large?timeout=60s", { timeoutMs })).body)).toBe(true);
});

it("values of 8 MiB pass through every node and a router, and survive kill -9 (R29)", async () => {
  const router = cluster.router(1);
  router.start();
  await router.untilReady();
  const entryPoints = [...cluster.clients, router.client];
  await allowLargest();

  const values = entryPoints.map(() => randomBytes(largest));
  for (const [i, value] of values.entries()) {
    const written = await entryPoints[i]?.call("PUT", `/v1/kv/large-${i}?timeout=60s`, {
      body: value,
      timeoutMs,
    });
    expect(written?.status, written?.body.toString()).toBe(200);
  }

  await Promise.all(cluster.members.map((member) => member.kill()));
  for (const member of cluster.members) member.start();
  await cluster.untilHealthy();
  // Read each value through a different server than the one that wrote it.
  for (const [i, value] of values.entries()) {
    const entryPoint = entryPoints[(i + 1) % entryPoints.length];
    const read = await entryPoint?.call("GET", `/v1/kv/large-${i}?timeout=60s`, { timeoutMs });
    expect(read?.status).toBe(200);
    expect(read !== undefined && value.equals(read.body)).toBe(true);
  }
});
