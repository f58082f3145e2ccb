// @module-tag slow
/** `kvorum backup --follow` beside wrong clocks, and beside a shard without a quorum. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { Kvorum } from "#client";
import { startSingleNode } from "../releases/single-node.ts";
import { Cluster } from "../support/launcher/cluster.ts";
import { runCommand } from "../support/launcher/command.ts";
import { Commands, type RestorableRange } from "../support/launcher/commands.ts";
import { kvorumMain } from "../support/launcher/root.ts";
import { Scope } from "../support/launcher/scope.ts";
import { SteppedClocks } from "../support/launcher/stepped-clocks.ts";
import { until } from "../support/wait.ts";

const monthMs = 30 * 86_400_000;
const flags = ["--follow", "--interval", "200ms", "--keep", "14d", "--base-every", "2s"];

interface Verified {
  readonly gaps: readonly object[];
  readonly keyspaces: readonly { readonly name: string; readonly ranges: readonly RestorableRange[] }[];
}

function testScope(): Scope {
  const scope = new Scope();
  onTestFinished(() => scope.end());
  return scope;
}

/** Waits until the archivers in `folder` have logged more lines that match. */
async function untilLogged(folder: string, pattern: RegExp, more = 1): Promise<void> {
  const path = join(folder, "archiver.log");
  const count = (): number =>
    (existsSync(path) ? readFileSync(path, "utf8") : "").split("\n").filter((line) => pattern.test(line))
      .length;
  const before = count();
  await until(`${pattern} is logged`, () => count() >= before + more);
}

async function valuesOf(kv: Kvorum, keyspace: string): Promise<object> {
  const entries = await kv.keyspace(keyspace).scan({}).toArray();
  return Object.fromEntries(entries.map(({ key, value }) => [key, value]));
}

it("R114: the past survives a month's step of all clocks, and a restart of the archiver meanwhile", async () => {
  const scope = testScope();
  const folder = scope.folder();
  const clocks = new SteppedClocks(folder);
  const { environment = {} } = clocks.environmentOf("host");
  const { client } = await startSingleNode(scope, { folder, environment });
  const kv = new Kvorum({ url: client.url, timeout: "1m" });
  const commands = new Commands(scope, folder, [client.url], { environment });
  const follow = ["backup", join(folder, "archive"), ...flags];
  const first = commands.start("archiver", follow);
  await untilLogged(folder, /stored a base/);
  const { revision } = await kv.put("key", "before");
  await kv.put("key", "after");
  await untilLogged(folder, /stored a base/, 2);

  clocks.set(["host"], monthMs);
  await untilLogged(folder, /stored a base/, 2);
  await first.kill();
  commands.start("archiver", follow);
  await untilLogged(folder, /stored a base/, 2);
  clocks.set(["host"], 0);
  await untilLogged(folder, /ahead of the clock/);

  await until("the cluster lists the problem", async () => {
    const [archive] = await kv.admin.listArchives();
    return archive?.problem?.includes("ahead of the clock");
  });
  const doctor = await runCommand(process.execPath, [kvorumMain, "doctor", "--url", client.url], { folder });
  expect(doctor.out).toMatch(/^warning +archive: .*ahead of the clock/m);
  expect(await commands.json("backup", "verify", "archive")).toMatchObject({ ahead: true });
  await commands.json("restore", "archive", "--at", `${revision}`, "--into", "past");
  expect(await valuesOf(kv, "past")).toEqual({ key: "before" });
});

it("R80: the other keyspaces are archived while a shard has no quorum, and all of them afterwards", async () => {
  const scope = testScope();
  const folder = scope.folder();
  const cluster = await Cluster.startHealthy({ folder, shards: 1, defer: (end) => scope.defer(end) });
  const urls = cluster.clients.map(({ url }) => url);
  const kv = new Kvorum({ url: urls, timeout: "1m" });
  await kv.admin.createKeyspace({ name: "dead", shards: 1, replicas: 1 });
  await kv.admin.createKeyspace({ name: "other", shards: 1 });
  const commands = new Commands(scope, folder, urls);
  const follow = ["backup", join(folder, "archive"), ...flags];
  commands.start("archiver", follow);
  await untilLogged(folder, /stored a base/, 3);
  const { revision: before } = await kv.keyspace("dead").put("before", "1");
  await commands.untilArchived("archive", before);

  const [shard] = await kv.admin.listShards({ keyspace: "dead" });
  const lost = cluster.member(shard?.leader ?? "");
  await Promise.all([untilLogged(folder, /keyspace dead is behind/), lost.kill()]);
  await untilLogged(folder, /keyspace other: stored a base/);
  const { revision } = await kv.keyspace("other").put("during", "2");
  await until("the write is archived", async () => {
    const { keyspaces } = await commands.json<Verified>("backup", "verify", "archive");
    return keyspaces.some(({ name, ranges }) => name === "other" && (ranges.at(-1)?.to ?? 0) >= revision);
  });
  await until("the cluster has the archiver's report", async () => {
    const [archive] = await kv.admin.listArchives();
    return archive?.problem?.includes("keyspace dead is behind");
  });
  const alone = (await startSingleNode(scope, { folder: scope.folder() })).client;
  const target = new Commands(scope, folder, [alone.url]);
  const restored = new Kvorum({ url: alone.url, timeout: "1m" });
  await target.json("restore", "archive", "--keyspace", "other", "--into", "early");
  expect(await valuesOf(restored, "early")).toEqual({ during: "2" });

  lost.start();
  await commands.untilArchived("archive", revision);
  expect(await commands.json("backup", "verify", "archive")).toMatchObject({ gaps: [] });
  await restored.admin.removeKeyspace("early");
  await target.json("restore", "archive", "--at", `${revision}`);
  expect([await valuesOf(restored, "dead"), await valuesOf(restored, "other")]).toEqual([
    { before: "1" },
    { during: "2" },
  ]);
});
