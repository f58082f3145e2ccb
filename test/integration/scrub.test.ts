// @module-tag slow
import { join } from "node:path";
import { expect, it } from "vitest";
import { Kvorum } from "#client";
import { noBytes } from "#proto";
import { realClock, silentLogger } from "#runtime";
import { openDataDirectory } from "#storage";
import { Cluster } from "../support/launcher/cluster.ts";
import { kvorum } from "../support/launcher/command.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

const scope = fileScope();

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

  const engine = await openDataDirectory(join(folder, "n3"), { logger: silentLogger, clock: realClock() });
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
