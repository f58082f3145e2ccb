// @module-tag slow
/** `kvorum backup --follow` through `kill -9` and SIGTERM, its metrics, and a restore from its archive. */
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { freePorts } from "#transport/testing/ports";
import { FollowedCluster } from "../support/launcher/followed.ts";
import { Scope } from "../support/launcher/scope.ts";

it("a follower resumes without a gap after kill -9, and archives the last write at SIGTERM (R80)", async () => {
  const scope = new Scope();
  onTestFinished(() => scope.end());
  const cluster = await FollowedCluster.start(scope);
  const archive = join(scope.folder(), "archive");
  await cluster.put("in-base", "1");
  const first = cluster.follow(archive, "--interval", "200ms");
  await first.untilLogged(/stored a base/);
  await first.kill();
  const time = await cluster.put("missed", "2");
  await cluster.put("in-base", "3");

  const address = `127.0.0.1:${await freePorts(1)}`;
  const second = cluster.follow(archive, "--interval", "200ms", "--metrics", address);
  await second.untilLogged(/archiving to .*, after/);
  const metrics = async (): Promise<string> => (await fetch(`http://${address}/metrics`)).text();
  await expect.poll(metrics).toMatch(/^kvorum_backup_stored_objects_total (?:[2-9]|\d\d+)$/m);
  await expect.poll(async () => (await fetch(`http://${address}/readyz`)).status).toBe(200);
  const last = await cluster.put("last", "4");
  await second.stop();
  expect(second.exit, second.logTail).toEqual({ code: 0, signal: null });

  expect(await cluster.untilArchived(archive, last)).toMatchObject({ gaps: [], bases: 1, transactions: 3 });
  expect(await cluster.restored(archive, time)).toEqual({ "in-base": "1", missed: "2" });
  const paths = ["", ...readdirSync(archive, { recursive: true, encoding: "utf8" })];
  expect(paths.filter((path) => (statSync(join(archive, path)).mode & 0o077) !== 0)).toEqual([]);
});

it("a follower with a long interval archives the last write at SIGTERM (R80)", async () => {
  const scope = new Scope();
  onTestFinished(() => scope.end());
  const cluster = await FollowedCluster.start(scope);
  const archive = join(scope.folder(), "archive");
  for (const [value, logged] of [
    ["1", /stored a base/],
    ["2", /archiving to .*, after/],
  ] as const) {
    const follower = cluster.follow(archive, "--interval", "1m");
    await follower.untilLogged(logged);
    const last = await cluster.put("last", value);
    await follower.stop();
    expect(follower.exit, follower.logTail).toEqual({ code: 0, signal: null });
    expect(await cluster.restored(archive, last)).toEqual({ last: value });
  }
});
