// @module-tag slow
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { makePreloads } from "../chaos/environments/preload.ts";
import { printFigure } from "../support/figures.ts";
import { Cluster, type Member } from "../support/launcher/cluster.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

const scope = fileScope();
const mebibyte = 2 ** 20;
const value = randomBytes(60_000);
const patiently = { limitMs: 120_000 };

/** Writes new keys from eight callers until it is stopped. */
function startLoad(cluster: Cluster) {
  const written: string[] = [];
  let next = 0;
  let isStopped = false;
  const callers = Array.from({ length: 8 }, async (_, caller) => {
    while (!isStopped) {
      const path = `/v1/kv/${next++}`;
      const reply = await cluster.clients[caller % 3]
        ?.call("PUT", path, { body: value })
        .catch(() => undefined);
      if (reply?.status === 200) written.push(path);
    }
  });
  return {
    written,
    async untilMore(writes: number): Promise<void> {
      const wanted = written.length + writes;
      await until(`${writes} more writes succeed`, () => written.length >= wanted, patiently);
    },
    async stop(): Promise<void> {
      isStopped = true;
      await Promise.all(callers);
    },
  };
}

const debtOf = (member: Member): Promise<number> => member.metric("kvorum_storage_debt_ratio");

function peakBytesOf(member: Member): number {
  return (
    1024 * Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${member.process.pid}/status`, "utf8"))?.[1])
  );
}

it("R102: with slow or stuck table writes, writes continue within the memory budget, and no node is suspected", {
  timeout: 300_000,
  skip: process.platform !== "linux",
}, async () => {
  const place = { folder: scope.folder(), defer: scope.defer.bind(scope) };
  const preloads = await makePreloads({ ...place, names: ["n1", "n2", "n3"] });
  const environmentOf = (name: string) => ({
    environment: { ...preloads.get(name)?.place.environment, KVORUM_MEMORY: "448MiB" },
  });
  const cluster = await Cluster.startHealthy({ ...place, shards: 3, environmentOf });
  const { members } = cluster;
  const logOf = ({ logPath }: Member): string => readFileSync(logPath, "utf8");
  const startLengths = members.map((member) => logOf(member).length);
  const throttle = (...rates: number[]): void => {
    for (const [i, rate] of rates.entries()) preloads.get(`n${i + 1}`)?.set("tableBytesPerS", rate);
  };
  const load = startLoad(cluster);
  scope.defer(load.stop);

  throttle(mebibyte, mebibyte, mebibyte);
  await until("writes are slowed", async () => (await debtOf(cluster.member("n1"))) > 0.3, patiently);
  await load.untilMore(400);

  throttle(0, 0, 1);
  await until("n3 is stalled", async () => (await debtOf(cluster.member("n3"))) === 1, patiently);
  await load.untilMore(600);

  throttle(0, 0, 0);
  await load.untilMore(100);
  await load.stop();
  await cluster.untilCaughtUp();
  for (const [i, member] of members.entries()) {
    await until(`${member.name} has no debt`, async () => (await debtOf(member)) === 0, patiently);
    printFigure(`${member.name}: at most ${Math.round(peakBytesOf(member) / mebibyte)} MiB resident`);
    expect(peakBytesOf(member)).toBeLessThan(448 * mebibyte);
    for (const path of load.written.filter((_, at) => at % 50 === 0))
      expect(value.equals((await member.client.call("GET", path)).body)).toBe(true);
    expect(
      logOf(member)
        .slice(startLengths[i])
        .match(/.*(is suspected|a write was very slow).*/g),
    ).toBeNull();
  }
});
