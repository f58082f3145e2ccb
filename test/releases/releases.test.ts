import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, it } from "vitest";
import type { HttpClient } from "../support/client/http.ts";
import { runCommand } from "../support/launcher/command.ts";
import { kvorumMain, root } from "../support/launcher/root.ts";
import { fileScope, testScope } from "../support/launcher/test-scope.ts";
import { type Contents, readKeys, readKeyspaces, readShards, type StoredKey, send } from "./contents.ts";
import { previousRelease, releases } from "./list.ts";
import { clockAt, startSingleNode } from "./single-node.ts";
import { missingFrom } from "./surface.ts";

const here = join(root, "test/releases");
const read = (...path: string[]): string => readFileSync(join(here, ...path), "utf8");

it("has the recordings", () => {
  const recorded = "2427d1a c9b19ee 8f93904 406752c1 98d3d571 814d362c e2a3143e cac09ed0 bcf4b11e".split(" ");
  expect(releases).toEqual(expect.arrayContaining(recorded));
  expect(releases.at(-1)).toBe(previousRelease);
});

it.for(["surface.txt", "types.json.gz", "client.mjs.gz"])("only the previous release keeps %s", (file) => {
  expect(releases.filter((release) => existsSync(join(here, release, file)))).toEqual([previousRelease]);
});

it("the comparison of surfaces passes additions and reports removals", () => {
  const recorded = "command get flag: --json --url\nmetric: up\n";
  expect(missingFrom("command get flag: --json --new --url\nmetric: up\nsetting: a\n", recorded)).toEqual([]);
  expect(missingFrom("command get flag: --json\ncommand put flag: --url\n", recorded)).toEqual([
    "command get flag: --url",
    "metric: up",
  ]);
});

const [oldest] = releases;

for (const release of releases) {
  const options = release === oldest || release === previousRelease ? {} : { tags: ["slow"] };
  describe(`release ${release}`, options, () => testRelease(release));
}

function testRelease(release: string): void {
  const shared = fileScope();
  const scope = testScope();
  const contents: Contents = JSON.parse(read(release, "contents.json"));
  const paths = contents.keys.map(({ path }) => path);
  const presentKeys = contents.keys.filter(({ status }) => status === 200).length;
  let { keys } = contents;
  let folder: string;
  let client: HttpClient;
  /** TTLs and idempotency records expire, so every process runs at the time of the recording. */
  let environment: Record<string, string>;

  beforeAll(async () => {
    folder = shared.folder();
    execFileSync("tar", ["-xzf", join(here, release, "stored.tar.gz"), "-C", folder]);
    environment = clockAt(contents.recordedAtMs + 1_000);
    ({ client } = await startSingleNode(shared, { folder, environment }));
  });

  it("R132: its data directory opens after kill -9 with every key, keyspace, shard and setting", async () => {
    expect(await readKeys(client, paths)).toEqual(contents.keys);
    expect(await countKeys(client)).toBe(presentKeys);
    expect(await readKeyspaces(client)).toEqual(contents.keyspaces);
    expect(await readShards(client)).toEqual(contents.shards);
    expect(await client.json("/v1/admin/config")).toMatchObject(contents.settings);
  });

  it.runIf(release === "cac09ed0")("the key history of a new cluster does not reach it", async () => {
    const { items } = await client.json<{ items: { history_ms: number }[] }>("/v1/admin/keyspaces");
    expect(new Set(items.map((keyspace) => keyspace.history_ms))).toEqual(new Set([0]));
  });

  it.runIf(contents.idempotent.length > 0)(
    "R22: its idempotency records replay their responses",
    async () => {
      for (const { request, response } of contents.idempotent) {
        const { status, body } = await send(client, request);
        expect(status, request.path).toBe(response.status);
        expect(JSON.parse(body), request.path).toMatchObject(JSON.parse(response.body));
      }
      expect(await readKeys(client, paths)).toEqual(contents.keys);
    },
  );

  const { atSnapshot = [] } = contents;
  it.runIf(atSnapshot.length > 0)("R55: its open snapshot shows the earlier state", async () => {
    const read = await readKeys(
      client,
      atSnapshot.map(({ path }) => path),
    );
    expect(read).toEqual(atSnapshot);
  });

  const lease = contents.keys.find((key) => key.lease !== undefined)?.lease;
  it.runIf(lease !== undefined)("R62: revoking one of its leases deletes exactly its keys", async () => {
    expect((await send(client, { method: "DELETE", path: `/v1/leases/${lease}` })).status).toBe(200);
    keys = keys.map((key) => (key.lease === lease ? { path: key.path, status: 404 } : key));
    expect(await readKeys(client, paths)).toEqual(keys);
  });

  it("its keys accept conditional writes at their recorded revisions", async () => {
    for (const { path, etag } of keys) {
      const headers = etag === undefined ? { "if-none-match": "*" } : { "if-match": etag };
      expect((await send(client, { method: "PUT", path, headers, body: "new" })).status, path).toBe(200);
    }
  });

  // The oldest release has no backups.
  it.runIf(release !== oldest)("its backup restores into a new cluster", async () => {
    const fresh = (await startSingleNode(scope, { folder: scope.folder(), environment })).client;
    const args = [kvorumMain, "restore", "backup", "--url", fresh.url];
    expect(await runCommand(process.execPath, args, { folder, environment })).toMatchObject({ code: 0 });
    // A backup omits the keys of leases.
    const saved = contents.keys.map((key) =>
      key.lease === undefined ? key : { path: key.path, status: 404 },
    );
    expect((await readKeys(fresh, paths)).map(restorable)).toEqual(saved.map(restorable));
    expect(await countKeys(fresh)).toBe(saved.filter(({ status }) => status === 200).length);
  });

  if (release !== previousRelease) return;

  it("the routes, fields, codes, flags, settings, metrics and exports of the release exist", async () => {
    const args = [join(root, "dist/test/releases/print-surface.js"), String(client.port)];
    const { code, out, err } = await runCommand(process.execPath, args, { folder });
    expect(code, err).toBe(0);
    expect(missingFrom(out + read("removed.txt"), read(release, "surface.txt"))).toEqual([]);
  });
}

async function countKeys(client: HttpClient): Promise<number> {
  const { items } = await client.json<{ items: { name: string }[] }>("/v1/admin/keyspaces");
  let count = 0;
  for (const { name } of items)
    count += (await client.json<{ items: [] }>(`/v1/ks/${name}/scan?keys_only=true&limit=1000`)).items.length;
  return count;
}

/** A restore assigns new revisions, and sets a TTL again from the time that is left. */
function restorable({ etag: _, expires, ...rest }: StoredKey): object {
  return { ...rest, expiryDay: expires?.slice(0, 10) };
}
