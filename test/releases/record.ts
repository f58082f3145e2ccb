/**
 * `record.js NAME CHECKOUT`: records the release that is built in CHECKOUT as `test/releases/NAME/`. If that
 * folder exists, it adds only the recording of three nodes.
 * @module
 */
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import process from "node:process";
import { root } from "../support/launcher/root.ts";
import { Scope } from "../support/launcher/scope.ts";
import { recordClient } from "./client-bundle.ts";
import { type Contents, readKeys, readKeyspaces, readShards } from "./contents.ts";
import { recordDeclarations } from "./declarations.ts";
import { recordFeatures } from "./features-workload.ts";
import { type SingleNode, startSingleNode } from "./single-node.ts";
import { surfaceOf } from "./surface.ts";
import { nodeNames, threeNodesArchive, writesFile } from "./three-nodes.ts";
import { recordThreeNodes } from "./three-nodes-workload.ts";
import { recordVersion7, version7Parts } from "./version-7-workload.ts";
import { recordVersion8 } from "./version-8-workload.ts";
import { recordVersion9 } from "./version-9-workload.ts";
import { recordVersion10 } from "./version-10-workload.ts";
import { version11Nodes } from "./version-11.ts";
import { recordVersion11 } from "./version-11-workload.ts";
import { Workload } from "./workload.ts";

const usage = "usage: node dist/test/releases/record.js NAME CHECKOUT (of the release, built there)";

/** A further recording, of the releases whose surface has `marker`. */
interface Addition {
  readonly name: string;
  readonly marker: string;
  /** The paths that `record` leaves in its folder. */
  readonly parts: readonly string[];
  record(scope: Scope, checkout: string, folder: string): Promise<object>;
}

const additions: readonly Addition[] = [
  {
    name: "features",
    marker: "route /v1/history:",
    parts: ["primary/n1", "archive", "standby/n1"],
    record: recordFeatures,
  },
  { name: "version-7", marker: "route /v1/admin/archives:", parts: version7Parts, record: recordVersion7 },
  { name: "version-8", marker: "route /v1/admin/scrub:", parts: ["n1"], record: recordVersion8 },
  { name: "version-9", marker: "--prefer-history", parts: ["n1"], record: recordVersion9 },
  { name: "version-10", marker: "history_disk_percent", parts: ["n1"], record: recordVersion10 },
  {
    name: "version-11",
    marker: "max_idempotency_keys_per_shard",
    parts: version11Nodes,
    record: recordVersion11,
  },
];

async function record(scope: Scope, name: string, checkout: string): Promise<void> {
  const target = join(root, "test/releases", name);
  const main = join(checkout, "dist/node/main.js");
  if (!/^\w[\w.-]*$/.test(name)) throw new Error(`invalid name "${name}"`);
  if (!existsSync(main)) throw new Error(`${main} does not exist`);
  const threeNodes = join(target, threeNodesArchive);
  if (existsSync(threeNodes)) throw new Error(`${threeNodes} exists: a recording is never replaced`);
  if (!existsSync(target)) await recordSingleNodes(scope, checkout, main, target);
  pack(threeNodes, await recordThreeNodes(scope, main), [...nodeNames, writesFile]);
}

async function recordSingleNodes(
  scope: Scope,
  checkout: string,
  main: string,
  target: string,
): Promise<void> {
  const folder = scope.folder();
  const node = await startSingleNode(scope, { folder, main });
  const surface = await surfaceOf(checkout, node.client);
  const contents = await fill(node, surface);
  const parts = ["n1"];
  if (surface.includes("route /v1/backup:")) {
    execFileSync(process.execPath, [main, "backup", join(folder, "backup"), "--url", node.client.url]);
    parts.push("backup");
  }
  await node.cluster.member("n1").kill();
  const recorded = [];
  for (const addition of additions) {
    if (!surface.includes(addition.marker)) continue;
    const into = scope.folder();
    recorded.push({ ...addition, folder: into, responses: await addition.record(scope, checkout, into) });
  }
  mkdirSync(target);
  pack(join(target, "stored.tar.gz"), folder, parts);
  for (const addition of recorded) {
    pack(join(target, `${addition.name}.tar.gz`), addition.folder, addition.parts);
    writeFileSync(join(target, `${addition.name}.json`), `${JSON.stringify(addition.responses)}\n`);
  }
  await recordClient(checkout, target);
  recordDeclarations(checkout, target);
  writeFileSync(join(target, "surface.txt"), surface);
  writeFileSync(join(target, "contents.json"), `${JSON.stringify(contents)}\n`);
  execFileSync(join(root, "node_modules/.bin/biome"), ["format", "--write", target], { cwd: root });
}

function pack(archive: string, folder: string, parts: readonly string[]): void {
  execFileSync("tar", ["-czf", archive, "--numeric-owner", "--exclude=ballast", "-C", folder, ...parts]);
}

/**
 * Writes before and after a crash, so that rows end up in RocksDB's tables, in its log and in the journal.
 */
async function fill({ cluster, client }: SingleNode, surface: string): Promise<Contents> {
  const has = (route: string): boolean => surface.includes(`route /v1/${route}:`);
  const workload = new Workload(client);
  const write = async (round: number): Promise<void> => {
    await workload.writeKeys(round);
    if (has("txn")) await workload.writeTransactions(round);
    if (has("leases")) await workload.writeAcrossShards(round);
  };
  await workload.createKeyspaces();
  await write(1);
  await cluster.member("n1").kill();
  cluster.member("n1").start();
  await cluster.untilHealthy();
  await write(2);
  await workload.reshape();
  await write(3);
  const atSnapshot = has("snapshots") ? await readKeys(client, await workload.openSnapshot()) : [];
  const keys = await readKeys(client, [...workload.written.keys()]);
  const wrong = keys.find(({ path, sha256 }) => sha256 !== workload.written.get(path));
  if (wrong !== undefined) throw new Error(`the release does not return what was written to ${wrong.path}`);
  return {
    recordedAtMs: Date.now(),
    keyspaces: await readKeyspaces(client),
    shards: await readShards(client),
    settings: await client.json<object>("/v1/admin/config"),
    keys,
    atSnapshot,
    idempotent: workload.idempotent,
  };
}

const [name = "", checkout = ""] = process.argv.slice(2);
const scope = new Scope();
try {
  await record(scope, name, resolve(checkout));
} catch (error) {
  process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n${usage}\n`);
  process.exitCode = 1;
} finally {
  await scope.end();
}
// The worker that holds a job would keep the process alive.
process.exit();
