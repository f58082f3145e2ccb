/** Backup, restore and standby against SeaweedFS, which must be on the PATH as `weed`. @module */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Client } from "minio";
import { afterAll, beforeAll, expect, it } from "vitest";
import { FollowedCluster } from "../support/launcher/followed.ts";
import { freePorts } from "../support/launcher/ports.ts";
import { ManagedProcess } from "../support/launcher/processes.ts";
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

it("a standby follows through restarts, takes over from a lost primary, and is archived (R82)", async () => {
  const [archive, next] = ["s3://backups/a", "s3://backups/b"];
  const [primary, standby] = await Promise.all([
    FollowedCluster.start(scope, environment),
    FollowedCluster.start(scope, environment),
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

it.each<[string, string, Record<string, string>]>([
  ["s3://backups/prod", "is not empty and holds no archive", {}],
  ["s3://absent/prod", "create the bucket first", {}],
  ["s3://backups/new", "check AWS_SECRET_ACCESS_KEY", { AWS_SECRET_ACCESS_KEY: "test-wrong-key" }],
])("rejects %s: %s", async (archive, message, environment) => {
  const { code, err } = await cluster.run(`backup ${archive} --follow`, environment);
  expect({ code, err }).toEqual({ code: 1, err: expect.stringContaining(message) });
  expect(err).not.toMatch(/test-\w+-key/);
});
