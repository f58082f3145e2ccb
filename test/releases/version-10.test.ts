// @module-tag slow
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, it } from "vitest";
import { Kvorum } from "#client";
import { supportedClusterVersion } from "#proto";
import { root } from "../support/launcher/root.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";
import { releases } from "./list.ts";
import { clockAt, startSingleNode } from "./single-node.ts";
import {
  balanceKey,
  foundingFlags,
  keptKey,
  pay,
  purgedKey,
  type Version10,
  visit,
  visitsKey,
} from "./version-10.ts";

const here = join(root, "test/releases");
const recorded = releases.filter((release) => existsSync(join(here, release, "version-10.json")));

it("has the recordings", () => {
  expect(recorded).toContain("cac09ed0");
});

describe.each(recorded)("release %s", (release) => {
  const scope = fileScope();
  const recording: Version10 = JSON.parse(readFileSync(join(here, release, "version-10.json"), "utf8"));
  let kv: Kvorum;

  beforeAll(async () => {
    const folder = scope.folder();
    execFileSync("tar", ["-xzf", join(here, release, "version-10.tar.gz"), "-C", folder]);
    const offsetMs = recording.recordedAtMs + 1_000 - Date.now();
    const environment = clockAt(Date.now() + offsetMs);
    const { client } = await startSingleNode(scope, { folder, environment, foundingFlags });
    kv = new Kvorum({ url: client.url, timeout: "1m", seams: { wallMs: () => Date.now() + offsetMs } });
    const version = async () => (await client.json<{ version: number }>("/v1/admin/cluster")).version;
    await until("the cluster version has risen", async () => (await version()) === supportedClusterVersion);
  });

  it("R119: its key history keeps its budget", async () => {
    expect(recording.historyDiskPercent).toBeGreaterThan(0);
    expect(await kv.admin.getSettings()).toMatchObject({
      history_disk_percent: recording.historyDiskPercent,
    });
  });

  it("R120: a purged value stays out of its snapshot and its change log", async () => {
    const consistency = { snapshot: recording.snapshot };
    expect((await kv.get(keptKey, { consistency }))?.value).toBe("public");
    expect(await kv.get(purgedKey, { consistency })).toBeNull();
    const values = [];
    for await (const change of kv.watch({ prefix: "people/" }, { from: recording.watchToken })) {
      if (change.type === "put") values.push(change.entry.value);
      if (change.type === "delete" && values.includes("public")) break;
    }
    expect(values).toEqual(["public"]);
  });

  it("R22: the writes under its callers' idempotency keys are not applied again", async () => {
    expect(await visit(kv)).toBe(2);
    expect((await kv.get(visitsKey))?.value).toBe(2);
    await expect(pay(kv)).rejects.toMatchObject({ code: "idempotency_conflict" });
    expect((await kv.get(balanceKey))?.value).toBe(90);
  });
});
