// @module-tag slow
import { randomBytes } from "node:crypto";
import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type CommandResult, runCommand } from "../support/launcher/command.ts";
import { Dev, devPorts } from "../support/launcher/dev.ts";
import { kvorumMain, root } from "../support/launcher/root.ts";
import { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";

const scope = new Scope();
let folder: string;
let url: string;

beforeAll(async () => {
  folder = scope.folder();
  const ports = await devPorts(1);
  const dev = new Dev({ folder, ports, flags: ["--nodes", "1", "--shards", "2"] });
  scope.defer(() => dev.close());
  url = `http://127.0.0.1:${ports.http}`;
  await dev.untilReady();
});

afterAll(() => scope.end());

const run = (command: string): Promise<CommandResult> =>
  runCommand(process.execPath, [kvorumMain, ...command.split(" ")], {
    folder,
    environment: { KVORUM_URL: url },
  });

/** Runs a command that must succeed. @returns its JSON lines */
async function kvorum(command: string): Promise<readonly Readonly<Record<string, unknown>>[]> {
  const { code, out, err } = await run(`${command} --json`);
  expect(code, err).toBe(0);
  return out.split("\n").flatMap((line) => (line === "" ? [] : [JSON.parse(line)]));
}

const rowsOf = async (keyspace: string): Promise<readonly object[]> =>
  (await kvorum(`export --keyspace ${keyspace}`)).flatMap(({ revision: _, ...row }) =>
    row["expires"] ? [] : [row],
  );

it("restores a backup of release c9b19ee with its keys, slots and shard boundaries", async () => {
  const backup = join(root, "test", "integration", "backup-c9b19ee.ndjson");
  copyFileSync(backup, join(folder, "old"));
  const [counts] = await kvorum("restore old");
  // One of the 13 keys has a TTL.
  expect(Number(counts?.["restored"]) + Number(counts?.["expired"])).toBe(13);
  expect(await kvorum("keyspaces")).toMatchObject([
    { name: "default" },
    { name: "users", partition: "hash", slots: 16, shards: 3 },
    { name: "log", partition: "range", shards: 2 },
  ]);
  expect((await kvorum("shards --keyspace log")).map(({ start }) => start)).toContain("6d");
  const content_type = "application/octet-stream";
  for (const keyspace of ["default", "users", "log"]) {
    expect(await rowsOf(keyspace)).toEqual([
      { key: "a", value: "1", content_type: "text/plain" },
      { key: "josé", value: { base64: "/wA=" }, content_type },
      { key: "z", value: "", content_type },
      { key: { base64: "gA==" }, value: "x", content_type },
    ]);
  }
});

it("rejects a backup with a value above max_value_bytes before any change, and restores it after the limit is raised", async () => {
  writeFileSync(join(folder, "large"), randomBytes(3 * 2 ** 20));
  const retried = (command: string): Promise<unknown> =>
    until("the node applies the new limit", async () => (await run(command)).code === 0);
  await kvorum("config set max_value_bytes=4MiB");
  await kvorum("keyspaces create files --slots 4096 --shards 3 --replicas 1");
  await kvorum("keyspaces set files --tier cold");
  await retried("put large --keyspace files --file large");
  await kvorum("put named 1 --keyspace files --content-type text/plain;name=é");
  const before = await rowsOf("files");
  await kvorum("backup saved --keyspace files");
  await kvorum("keyspaces rm files --yes");
  await kvorum("config set max_value_bytes=1MiB");

  expect(await run("restore saved")).toMatchObject({
    code: 1,
    err: expect.stringContaining("max_value_bytes=3145728"),
  });
  expect(await kvorum("keyspaces")).not.toContainEqual(expect.objectContaining({ name: "files" }));

  await kvorum("config set max_value_bytes=3145728");
  await retried("put probe --file large");
  expect(await kvorum("restore saved")).toEqual([{ restored: 2, newer: 0, expired: 0 }]);
  expect(await kvorum("keyspaces")).toContainEqual(
    expect.objectContaining({
      tier: "cold",
      name: "files",
      partition: "hash",
      slots: 4096,
      shards: 3,
      replicas: 1,
    }),
  );
  expect(JSON.stringify(await rowsOf("files")) === JSON.stringify(before)).toBe(true);
});

it("reads a snapshot with get, scan and export, and restores a consistent backup", async () => {
  await kvorum("put s/1 old");
  const [{ id } = {}] = await kvorum("snapshots create --prefix s/ --ttl 5m");
  await Promise.all([kvorum("put s/1 new"), kvorum("put s/2 new"), kvorum(`snapshots renew ${id}`)]);
  const reads = ["get s/1", "scan --prefix s/", "export --prefix s/"];
  for (const rows of await Promise.all(reads.map((read) => kvorum(`${read} --snapshot ${id}`))))
    expect(rows).toMatchObject([{ key: "s/1", value: "old" }]);
  expect(await kvorum(`snapshots rm ${id}`)).toEqual([{ deleted: true }]);
  expect(await run(`get s/1 --snapshot ${id}`)).toMatchObject({
    code: 1,
    err: expect.stringContaining("snapshot_gone"),
  });
  const [backup] = await kvorum("backup consistent");
  expect(backup?.["keyspaces"]).toContainEqual(
    expect.objectContaining({ keyspace: "default", consistent: true }),
  );
  await kvorum("del s/2");
  expect(await kvorum("restore consistent")).toMatchObject([{ restored: 1 }]);
});

it("overwrites a prefix from a backup, and the printed command undoes that", async () => {
  await kvorum("keyspaces create kept --shards 2 --history 1h");
  const put = (pair: string): Promise<unknown> => kvorum(`put ${pair} --keyspace kept`);
  await Promise.all(["p/same 1", "p/changed 1", "q 1"].map(put));
  const saved = await rowsOf("kept");
  await kvorum("backup kept --keyspace kept");
  await Promise.all(["p/changed 2", "p/added 2"].map(put));
  const later = await rowsOf("kept");
  const [result] = await kvorum("restore kept --prefix p/ --overwrite --yes");
  expect(result).toMatchObject({ restored: 1, deleted: 1, unchanged: 1 });
  expect(await rowsOf("kept")).toEqual(saved);
  await kvorum(`${String(result?.["undo"]).replace("kvorum ", "")} --yes`);
  expect(await rowsOf("kept")).toEqual(later);
  await kvorum("restore kept --into copy");
  expect(await kvorum("keyspaces")).toContainEqual(
    expect.objectContaining({ name: "copy", shards: 2, history_ms: 3_600_000 }),
  );
});
