/**
 * Backup, restore and standby against SeaweedFS, and their encryption against age. `weed`, `age` and
 * `age-keygen` must be on the PATH.
 * @module
 */
import { execFileSync } from "node:child_process";
import { appendFileSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { Client } from "minio";
import { afterAll, beforeAll, expect, it } from "vitest";
import { freePorts } from "#transport/testing/ports";
import { rebuildDrill } from "../integration/rebuild-drill.ts";
import { FollowedCluster } from "../support/launcher/followed.ts";
import { ManagedProcess } from "../support/launcher/processes.ts";
import { kvorumMain } from "../support/launcher/root.ts";
import { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";

const scope = new Scope();
const keys = { accessKey: "test-access-key", secretKey: "test-secret-key" };
const folder = scope.folder();
let port: number;
let client: Client;
let server: ManagedProcess;
let environment: Readonly<Record<string, string>>;
let cluster: FollowedCluster;

/** Appends a new key to a file. @returns the file's path */
function addKey(name: string): string {
  appendFileSync(join(folder, name), execFileSync("age-keygen", { stdio: "pipe" }));
  return join(folder, name);
}

function ageDecrypt(keyFile: string, input: Uint8Array): Buffer {
  return execFileSync("age", ["-d", "-i", keyFile], { input });
}

async function startServer(): Promise<void> {
  const ports = ["s3", "master", "volume", "filer"].flatMap((name, i) => [
    `-${name}.port=${port + 2 * i}`,
    `-${name}.port.grpc=${port + 2 * i + 1}`,
  ]);
  server = new ManagedProcess({
    command: [
      ...["weed", "server", `-dir=${folder}`, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", ...ports],
      ...[
        "-master.telemetry=false",
        "-master.volumeSizeLimitMB=16",
        "-volume.max=32",
        "-volume.minFreeSpace=0",
      ],
      ...["-s3", `-s3.config=${join(folder, "s3.json")}`, "-s3.port.iceberg=0"],
      ...[`-s3.localSocket=${join(folder, "s3.sock")}`, `-filer.localSocket=${join(folder, "filer.sock")}`],
    ],
    logPath: join(folder, "weed.log"),
  });
  await until("SeaweedFS serves", async () => !server.running || (await client.listBuckets()), {
    everyMs: 200,
  });
  server.assertAlive();
}

beforeAll(async () => {
  port = await freePorts(8);
  const identities = [{ name: "test", credentials: [keys], actions: ["Admin", "Read", "Write", "List"] }];
  writeFileSync(join(folder, "s3.json"), JSON.stringify({ identities }));
  client = new Client({ ...keys, endPoint: "127.0.0.1", port, useSSL: false, region: "us-east-1" });
  environment = {
    AWS_ENDPOINT_URL: `http://127.0.0.1:${port}`,
    AWS_ACCESS_KEY_ID: keys.accessKey,
    AWS_SECRET_ACCESS_KEY: keys.secretKey,
  };
  [cluster] = await Promise.all([FollowedCluster.start(scope, environment), startServer()]);
  await client.makeBucket("backups");
});

afterAll(() => scope.end());

it("archives through a restart of the store and of the follower, and restores each time (R80)", async () => {
  const archive = "s3://backups/prod/a=1";
  await cluster.put("in-base", "1");
  const first = cluster.follow(archive);
  await first.untilLogged(/stored a base/);
  await cluster.untilArchived(archive, await cluster.put("before", "2"));
  await server.stop();
  const during = await cluster.put("during", "3");
  await first.untilLogged(/cannot write .*; retrying/);
  await startServer();
  await cluster.untilArchived(archive, during);
  await first.kill();
  const after = await cluster.put("in-base", "4");
  const second = cluster.follow(archive);
  expect(await cluster.untilArchived(archive, after)).toMatchObject({ gaps: [], bases: 1, transactions: 3 });
  await second.stop();
  expect(await cluster.restored(archive, during)).toEqual({ "in-base": "1", before: "2", during: "3" });
});

it("lets one of two followers write, and prunes", async () => {
  const archive = "s3://backups/pruned";
  const both = [1, 2].map(() => cluster.follow(archive, "--keep", "2s", "--keyspace", "default"));
  const list = (): Promise<{ name: string }[]> =>
    client.listObjectsV2("backups", "pruned/segments/", true).toArray();
  await until(
    "the first segment is pruned",
    async () => {
      await cluster.put("counter", "1");
      return (await list())[0]?.name.endsWith("000000000001.ndjson.gz") === false;
    },
    { everyMs: 300 },
  );
  await Promise.all(both.map((follower) => follower.stop()));
  expect(both.map(({ exit }) => exit?.code)).toEqual([0, 0]);
  expect(await cluster.untilArchived(archive, 0)).toMatchObject({ gaps: [], damaged: 0 });
});

it("a standby follows through restarts, takes over from a lost primary, and is archived (R82, R96)", async () => {
  const [archive, next] = ["s3://backups/a", "s3://backups/b"];
  const encrypting = { ...environment, KVORUM_ENCRYPTION_KEY_FILE: addKey("standby.key") };
  const [primary, standby] = await Promise.all([
    FollowedCluster.start(scope, encrypting),
    FollowedCluster.start(scope, encrypting),
  ]);
  const untilApplied = (time: number): Promise<unknown> =>
    until(
      `the standby has reached ${time}`,
      async () => {
        const { state, position } = JSON.parse((await standby.run("standby --json")).out);
        return state === "following" && position.time >= time;
      },
      { everyMs: 500 },
    );
  await primary.put("in-base", "1");
  const backup = primary.follow(archive);
  await backup.untilLogged(/archiving to/);
  const first = standby.standBy(archive);
  await untilApplied(await primary.put("before", "2"));
  expect(await standby.run("put foreign 1")).toMatchObject({ err: expect.stringContaining("is a standby") });

  await server.stop();
  const during = await primary.put("during", "3");
  await first.untilLogged(/cannot (read|list) .*; retrying/);
  await startServer();
  await untilApplied(during);
  await first.kill();
  expect(await primary.run("keyspaces create users --shards 1")).toMatchObject({ code: 0 });
  expect(await primary.run("put u 1 --keyspace users")).toMatchObject({ code: 0 });
  const last = await primary.put("in-base", "4");
  await primary.untilArchived(archive, last);
  await primary.kill();
  await backup.kill();

  const second = standby.standBy(archive);
  await untilApplied(last);
  expect((await standby.run("promote --yes")).out).toContain("the cluster accepts writes; it has every");
  await until("the follower exits", () => !second.running);
  expect(second.exit, second.logTail).toEqual({ code: 0, signal: null });
  const written = await standby.put("after", "5");
  expect((await standby.run(`restore ${archive} --follow --overwrite --yes`)).out).toContain("was promoted");
  const values = { "in-base": "4", before: "2", during: "3", after: "5" };
  expect([await standby.values(), await standby.values("users")]).toEqual([values, { u: "1" }]);

  const follower = standby.follow(next);
  await standby.untilArchived(next, written);
  await follower.stop();
  await standby.put("after", "6");
  await standby.put("extra", "7");
  expect((await standby.run(`restore ${next} --overwrite --yes`)).out).toContain("restored 1 key, deleted 1");
  expect(await standby.values()).toEqual(values);
});

it("encrypts every object so that age opens it, and rotates its key (R96)", async () => {
  const archive = "s3://backups/encrypted";
  const keyFile = addKey("rotated.key");
  const own = await FollowedCluster.start(scope, { ...environment, KVORUM_ENCRYPTION_KEY_FILE: keyFile });
  await own.put("hidden-in-base", "hidden-1");
  const first = own.follow(archive);
  await first.untilLogged(/stored a base/);
  const before = await own.put("hidden-before", "hidden-2");
  await own.untilArchived(archive, before);
  await first.stop();
  addKey("rotated.key");
  const second = own.follow(archive, "--s3-sse", "AES256");
  const recipients = String(execFileSync("age-keygen", ["-y", keyFile]))
    .trim()
    .split("\n");
  const report = await own.untilArchived(archive, await own.put("hidden-after", "hidden-3"));
  expect(report).toMatchObject({ gaps: [], encryption_keys: recipients.toSorted() });
  await second.stop();
  expect(await own.restored(archive, before)).toEqual({
    "hidden-in-base": "hidden-1",
    "hidden-before": "hidden-2",
  });

  const objects: { name: string }[] = await client.listObjectsV2("backups", "encrypted/", true).toArray();
  let content = "";
  for (const { name } of objects) {
    const bytes = Buffer.concat(await (await client.getObject("backups", name)).toArray());
    expect(`${name} ${bytes}`).not.toContain("hidden");
    if (!/\/(archive|encryption)\.json$/.test(name)) content += gunzipSync(ageDecrypt(keyFile, bytes));
  }
  expect(content).toMatch(/hidden-1.*hidden-2.*hidden-3/s);
  const { metaData } = await client.statObject("backups", objects.at(-1)?.name ?? "");
  expect(metaData["x-amz-server-side-encryption"]).toBe("AES256");
  for (const file of [undefined, addKey("other.key")]) {
    const { code, err } = await own.run(`backup ${archive} --follow`, { KVORUM_ENCRYPTION_KEY_FILE: file });
    expect({ code, err }).toEqual({ code: 1, err: expect.stringMatching(/is encrypted|no key in/) });
  }
  expect(await client.listObjectsV2("backups", "encrypted/", true).toArray()).toEqual(objects);
});

it("writes single backups that age opens, and restores one that age has encrypted (R96)", async () => {
  const keyFile = addKey("single.key");
  const flag = `--encryption-key-file ${keyFile}`;
  const value = "hidden".repeat(30_000);
  await cluster.put("large", value);
  const directory = join(folder, "single");
  expect(await cluster.run(`backup ${directory} ${flag}`)).toMatchObject({ code: 0 });
  const parts = readdirSync(join(directory, "default")).map((name) => `default/${name}`);
  const files = [...parts, "backup.json"].map((name) =>
    ageDecrypt(keyFile, readFileSync(join(directory, name))),
  );
  expect(String(Buffer.concat(files))).toMatch(/"large".*"complete":true/s);

  const argv = [kvorumMain, "backup", "-", "--keyspace", "default", ...flag.split(" "), "--url", cluster.url];
  const plain = ageDecrypt(keyFile, execFileSync(process.execPath, argv));
  const stock = join(folder, "stock.age");
  execFileSync("age", ["-e", "-i", keyFile, "-o", stock], { input: plain });
  expect(await cluster.run(`restore ${stock} --into stock ${flag}`)).toMatchObject({ code: 0, err: "" });
  expect(await cluster.values("stock")).toMatchObject({ large: value });
});

it("rebuilds a lost cluster from an encrypted archive, under running clients (R95)", {
  timeout: 240_000,
}, () => {
  const keyFile = join(scope.folder(), "backup.key");
  execFileSync("age-keygen", ["-o", keyFile], { stdio: "ignore" });
  return rebuildDrill("s3://backups/drill", { ...environment, KVORUM_ENCRYPTION_KEY_FILE: keyFile });
});

it("signs with the credentials of a profile", async () => {
  const file = join(folder, "credentials");
  writeFileSync(file, `[p]\naws_access_key_id=${keys.accessKey}\naws_secret_access_key=${keys.secretKey}\n`);
  const profile = { AWS_SHARED_CREDENTIALS_FILE: file, AWS_PROFILE: "p" };
  const unset = { AWS_ACCESS_KEY_ID: "", AWS_SECRET_ACCESS_KEY: "" };
  const { err } = await cluster.run("backup verify s3://backups/none", { ...profile, ...unset });
  expect(err).toBe("kvorum: s3://backups/none holds no archive: archive.json is missing\n");
});

it.each(["restore s3://backups/a", "restore s3://backups/a --follow", "backup verify s3://backups/a"])(
  "%s ends at a signal while it backs off",
  async (line) => {
    const busy = createServer((_, response) => response.writeHead(503).end());
    await new Promise<void>((resolve) => busy.listen(0, "127.0.0.1", resolve));
    scope.defer(() => void busy.close());
    const endpoint = `http://127.0.0.1:${(busy.address() as AddressInfo).port}`;
    const command = new ManagedProcess({
      command: [process.execPath, kvorumMain, ...line.split(" ")],
      environment: { ...environment, AWS_ENDPOINT_URL: endpoint, KVORUM_URL: cluster.url },
      logPath: join(scope.folder(), "command.log"),
    });
    await command.untilLogged(/status 503\); retrying for up to/);
    await command.stop();
    expect(command.exit?.signal).not.toBe("SIGKILL");
  },
);

it.each<[string, string, Record<string, string>]>([
  ["s3://backups/prod", "is not empty and holds no archive", {}],
  ["s3://absent/prod", "create the bucket first", {}],
  ["s3://backups/new", "check AWS_SECRET_ACCESS_KEY", { AWS_SECRET_ACCESS_KEY: "test-wrong-key" }],
])("rejects %s: %s", async (archive, message, environment) => {
  const { code, err } = await cluster.run(`backup ${archive} --follow`, environment);
  expect({ code, err }).toEqual({ code: 1, err: expect.stringContaining(message) });
  expect(err).not.toMatch(/test-\w+-key/);
});
