// @module-tag slow
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { Kvorum } from "#client";
import { noBytes } from "#proto";
import { realClock, silentLogger } from "#runtime";
import { openDataDirectory } from "#storage";
import { type FileCopy, readFiles } from "../chaos/file-damage/prepare.ts";
import { runStep } from "../chaos/file-damage/store.ts";
import { haveInterchangeableBlob, kindOf } from "../chaos/file-damage/structure.ts";
import { Cluster } from "../support/launcher/cluster.ts";
import { kvorum } from "../support/launcher/command.ts";
import { testScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

const scope = testScope();
const storeOptions = { logger: silentLogger, clock: realClock() };

it("R106: kvorum scrub passes on equal replicas, names those that it missed, and finds a lost row", async () => {
  const folder = scope.folder();
  const cluster = await Cluster.startHealthy({ folder, shards: 1, defer: (end) => scope.defer(end) });
  const url = `http://127.0.0.1:${cluster.member("n1").client.port}`;
  const run = (...args: string[]) => kvorum([...args, "--url", url], folder);
  const kv = new Kvorum({ url });
  const entries = Array.from({ length: 1_500 }, (_, i) => [`k${i}`, i] as const);
  await kv.putMany(entries, { ttl: "1h" });
  expect(await run("scrub")).toMatchObject({ code: 0, out: expect.stringContaining("all replicas agree") });

  const n3 = cluster.member("n3");
  await n3.terminate();
  const missed = expect.stringContaining("shard 1 was not fully checked: the replica on n3 is unavailable");
  expect(await run("scrub", "shard", "1")).toMatchObject({ code: 5, out: missed });

  const engine = await openDataDirectory(join(folder, "n3"), storeOptions);
  const batch = engine.batch();
  batch.delete("data", engine.scan({ family: "data", start: noBytes }, { limit: 1 }).rows[0]!);
  await new Promise((done) => engine.write(batch, { sync: true }, done));
  await engine.close();
  n3.start();
  await cluster.untilCaughtUp();
  expect(await run("scrub")).toMatchObject({ code: 1, out: expect.stringMatching(/keys +n3 +1499 /) });
  expect((await run("status")).out).toContain("1 MISMATCHED");
  await until("the metric shows it", async () => {
    const values = await Promise.all(
      cluster.members.map((one) => one.metric("kvorum_scrub_mismatched_shards")),
    );
    return values.includes(1);
  });
});

/** Replaces the blob file of a stopped store's first row by an older one, in which the value differs. */
async function replaceBlobFile(dir: string): Promise<void> {
  const engine = await openDataDirectory(dir, storeOptions);
  const [key, row] = engine.scan({ family: "data", start: noBytes }, { limit: 1 }).rows.map(Buffer.from);
  const flushToBlobs = async (value: Buffer): Promise<FileCopy[]> => {
    const changes = [{ family: "data", key: key!.toString("latin1"), value }] as const;
    await runStep(engine, dir, { kind: "write", changes });
    await runStep(engine, dir, { kind: "flush" });
    await runStep(engine, dir, { kind: "compact" });
    const blobs = readFiles(dir).filter(({ name }) => kindOf(name) === "blob");
    return blobs.filter(({ content }) => content.includes(value.subarray(-100)));
  };
  const [older] = await flushToBlobs(Buffer.concat([row!.subarray(0, -100), randomBytes(100)]));
  const current = await flushToBlobs(row!);
  await engine.close();
  const target = current.find(({ content }) => haveInterchangeableBlob(content, older!.content));
  writeFileSync(join(dir, target!.name), older!.content);
}

it("R106: a scrub finds a blob file that was replaced by one with valid checksums", async () => {
  const folder = scope.folder();
  const cluster = await Cluster.startHealthy({ folder, shards: 1, defer: (end) => scope.defer(end) });
  const url = `http://127.0.0.1:${cluster.member("n1").client.port}`;
  const scrub = () => kvorum(["scrub", "--url", url], folder);
  await new Kvorum({ url }).put("large", randomBytes(3_000));
  expect(await scrub()).toMatchObject({ code: 0 });

  const n3 = cluster.member("n3");
  await n3.terminate();
  await replaceBlobFile(join(folder, "n3"));
  n3.start();
  await cluster.untilCaughtUp();
  const { code, out } = await scrub();
  const rows = [...out.matchAll(/^keys +(n\d) +1 +\d+ +(\w+)$/gm)];
  const hashes = Object.fromEntries(rows.map(([, node, hash]) => [node, hash]));
  expect(code).toBe(1);
  expect(rows).toHaveLength(3);
  expect(hashes.n2).toBe(hashes.n1);
  expect(hashes.n3).not.toBe(hashes.n1);
});
