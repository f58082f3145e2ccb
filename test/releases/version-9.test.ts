// @module-tag slow
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, it } from "vitest";
import { Kvorum } from "#client";
import { root } from "../support/launcher/root.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";
import { releases } from "./list.ts";
import { clockAt, startSingleNode } from "./single-node.ts";
import { historyMs, readSession, renewSession, sessionKey, type Version9 } from "./version-9.ts";

const here = join(root, "test/releases");
const recorded = releases.filter((release) => existsSync(join(here, release, "version-9.json")));

it("has the recordings", () => {
  expect(recorded).toContain("e2a3143e");
});

describe.each(recorded)("release %s", (release) => {
  const scope = fileScope();
  const recording: Version9 = JSON.parse(readFileSync(join(here, release, "version-9.json"), "utf8"));
  let kv: Kvorum;

  beforeAll(async () => {
    const folder = scope.folder();
    execFileSync("tar", ["-xzf", join(here, release, "version-9.tar.gz"), "-C", folder]);
    const offsetMs = recording.recordedAtMs + 1_000 - Date.now();
    const { client } = await startSingleNode(scope, { folder, environment: clockAt(Date.now() + offsetMs) });
    kv = new Kvorum({ url: client.url, timeout: "1m", seams: { wallMs: () => Date.now() + offsetMs } });
    const version = async () => (await client.json<{ version: number }>("/v1/admin/cluster")).version;
    await until("the cluster version has risen", async () => (await version()) > 9);
  });

  it("its new keyspaces inherit the window of key history", async () => {
    expect(await kv.admin.createKeyspace({ name: "later" })).toMatchObject({ history_ms: historyMs });
  });

  it.runIf(release === "e2a3143e")("R119: the upgrade sets no budget for its key history", async () => {
    expect(await kv.admin.getSettings()).toMatchObject({ history_disk_percent: 0 });
  });

  it("R77: its renewals and those of this build form one history", async () => {
    const sessions = [...recording.sessions, await renewSession(kv, 60_000), await renewSession(kv, 90_000)];
    await kv.put(sessionKey, "changed");
    for (const session of sessions) expect(await readSession(kv, session.at)).toEqual(session);
  });

  it("R113: its watermark from a wrong clock stays suspended", async () => {
    const stepped = kv.keyspace("stepped");
    expect(await stepped.increment("count")).toMatchObject({ value: recording.count + 1 });
    const time = (recording.recordedAtMs + 29 * 86_400_000).toString(16).padStart(12, "0");
    // From version 10, each kind of key has a watermark, and the recorded writes had generated keys.
    const idempotencyKey = `${time.slice(0, 8)}-${time.slice(8)}-7c0d-8a00-000000000000`;
    await expect(stepped.increment("count", 1, { idempotencyKey })).rejects.toMatchObject({
      code: "idempotency_expired",
    });
  });
});
