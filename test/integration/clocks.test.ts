// @module-tag slow
/** Clocks that are wrong for a moment, beside an archiver, key history and idempotency keys. */
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { beforeAll, expect, it } from "vitest";
import { Kvorum } from "#client";
import { busiestLeader } from "../support/client/admin.ts";
import { header, revisionOf, textOf } from "../support/client/http.ts";
import { Cluster, type Member } from "../support/launcher/cluster.ts";
import { kvorum } from "../support/launcher/command.ts";
import { ManagedProcess } from "../support/launcher/processes.ts";
import { kvorumMain } from "../support/launcher/root.ts";
import { SteppedClocks } from "../support/launcher/stepped-clocks.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

const hourMs = 3_600_000;
const dayMs = 24 * hourMs;
const scope = fileScope();
let cluster: Cluster;
let clocks: SteppedClocks;
let increments = 0;

beforeAll(async () => {
  const folder = scope.folder();
  clocks = new SteppedClocks(folder);
  const environmentOf = (name: string) => clocks.environmentOf(name);
  cluster = await Cluster.startHealthy({
    folder,
    shards: 2,
    environmentOf,
    defer: (end) => scope.defer(end),
  });
  await run("config", "set", "idempotency_keep_per_shard=40");
  await run("keyspaces", "set", "default", "--history", "1h", "--yes");
});

async function run(...args: string[]): Promise<string> {
  const { code, out, err } = await kvorum(
    [...args, "--url", cluster.member("n1").client.url],
    cluster.folder,
  );
  expect(code, out + err).toBe(0);
  return out;
}

/** Each client makes five writes, so none opens a session. Its keys follow the `Date` of the responses. */
async function increment(times: number): Promise<void> {
  for (let written = 0; written < times; written += 5) {
    const urls = cluster.clients.map(({ url }) => url);
    const client = new Kvorum({ urls, timeout: "1m" });
    for (let i = 0; i < 5; i++) expect((await client.increment("counter")).value).toBe(++increments);
  }
}

async function put(key: string, value: string): Promise<number> {
  return revisionOf(await cluster.member("n1").client.call("PUT", `/v1/kv/${key}`, { body: value }));
}

/** How far the `Date` header of the member is ahead, in whole hours. */
async function hoursAhead({ client }: Member, path = "/v1/kv/counter"): Promise<number> {
  const date = header(await client.call("GET", path), "date") ?? "";
  return Math.round((Date.parse(date) - Date.now()) / hourMs) + 0;
}

async function setAll(hours: number): Promise<void> {
  clocks.set(["n1", "n2", "n3"], hours * hourMs);
  for (const member of cluster.members)
    await until(`${member.name} follows the step`, async () => (await hoursAhead(member)) === hours);
}

/** Writes while the member's clock is ahead, until placement has noticed it. */
async function writeWithClockAhead(member: Member, aheadMs: number): Promise<void> {
  clocks.set([member.name], aheadMs);
  await until("placement marks the node", async () => {
    await increment(10);
    const { items } = await member.client.json<{ items: { clock_off: boolean }[] }>("/v1/admin/nodes");
    return items.some((node) => node.clock_off);
  });
  expect([await hoursAhead(member), await hoursAhead(member, "/v1/admin/nodes")]).toEqual([0, 0]);
  expect(await member.metric("kvorum_system_clock_error_seconds")).toBeCloseTo(aheadMs / 1_000, -1);
  clocks.set([member.name], 0);
}

it("R112: a leader that is 30 days ahead raises no revision, and the archive keeps its past", async () => {
  const archive = join(cluster.folder, "archive");
  const flags = ["--keep", "14d", "--interval", "200ms", "--base-every", "1s"];
  const archiver = new ManagedProcess({
    command: [process.execPath, kvorumMain, "backup", "--follow", archive, ...flags],
    environment: { KVORUM_URL: cluster.clients.map(({ url }) => url).join() },
    logPath: join(cluster.folder, "archiver.log"),
  });
  scope.defer(() => archiver.kill());
  await archiver.untilLogged(/stored a base/);
  const before = await put("archived", "before");
  await archiver.untilLogged(/stored a base.*stored a base/s);

  await writeWithClockAhead(cluster.member(busiestLeader(await cluster.shards())), 30 * dayMs);
  const after = await put("archived", "after");
  expect(after / 1_000).toBeLessThan(Date.now() + hourMs);
  await archiver.stop();
  const { ranges } = JSON.parse(await run("backup", "verify", archive, "--json"));
  expect(ranges).toHaveLength(1);
  expect([ranges[0].from <= before, ranges[0].to >= after]).toEqual([true, true]);
  expect(await run("doctor")).toMatch(/^ok +clocks: \d+ shards? checked, none ahead/m);
});

it("R112: writes pass the limit of idempotency records after a leader was 8 hours ahead", async () => {
  const { leader } = await cluster
    .member("n1")
    .client.json<{ leader: string }>("/v1/admin/locate?key=counter");
  await writeWithClockAhead(cluster.member(leader), 8 * hourMs);
  await increment(100);
});

it("R112: requests that wait through a suspend of 8 hours get the time after it", async () => {
  const wakeMs = Date.now() + 8 * hourMs;
  for (const member of cluster.members) member.process.signal("SIGSTOP");
  const time = wakeMs.toString(16).padStart(12, "0");
  const puts = cluster.members.map(({ client }, i) => {
    const headers = { "idempotency-key": `${time.slice(0, 8)}-${time.slice(8)}-7000-8000-00000000000${i}` };
    return client.call("PUT", `/v1/kv/woken${i}?ttl=1h`, { body: "v", headers });
  });
  clocks.set(["n1", "n2", "n3"], 8 * hourMs);
  // A real clock has stepped when its process continues. This one steps in a timer, which must be due.
  await setTimeout(100);
  for (const member of cluster.members) member.process.signal("SIGCONT");
  for (const response of await Promise.all(puts))
    expect(revisionOf(response) / 1_000).toBeGreaterThan(wakeMs);
  await setAll(0);
});

it("R113: writes and key history work after all clocks were 8 hours ahead, and doctor says so", async () => {
  const revision = await put("past", "old");
  await put("past", "new");
  await setAll(8);
  await increment(60);
  await setAll(0);
  await increment(60);
  await Promise.all(cluster.members.map((member) => member.kill()));
  for (const member of cluster.members) member.start();
  await cluster.untilHealthy();
  await increment(20);
  expect(textOf(await cluster.member("n1").client.call("GET", `/v1/kv/past?at=${revision}`))).toBe("old");
  await until("doctor warns", async () =>
    /^warning +clocks: .* ahead .* by up to 8 hours/m.test(await run("doctor")),
  );
  const leads = await Promise.all(
    cluster.members.map((one) => one.metric("kvorum_shard_clock_ahead_seconds")),
  );
  expect(Math.max(...leads)).toBeGreaterThan(7 * 3_600);
});
