// @module-tag slow
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, it } from "vitest";
import { Kvorum } from "#client";
import { shardsOf } from "../support/client/admin.ts";
import type { HttpClient } from "../support/client/http.ts";
import { root } from "../support/launcher/root.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";
import { readShards } from "./contents.ts";
import { releases } from "./list.ts";
import { clockAt, startSingleNode } from "./single-node.ts";
import {
  pinnedKey,
  readOperations,
  readSampledBytes,
  scrub,
  settings,
  shardCountOf,
  type Version8,
} from "./version-8.ts";

const here = join(root, "test/releases");
const recorded = releases.filter((release) => existsSync(join(here, release, "version-8.json")));

it("has the recordings", () => {
  expect(recorded).toContain("814d362c");
});

// The tests of a release share its cluster. Those that only read come first.
describe.each(recorded)("release %s", (release) => {
  const scope = fileScope();
  const recording: Version8 = JSON.parse(readFileSync(join(here, release, "version-8.json"), "utf8"));
  let client: HttpClient;
  let kv: Kvorum;

  beforeAll(async () => {
    const folder = scope.folder();
    execFileSync("tar", ["-xzf", join(here, release, "version-8.tar.gz"), "-C", folder]);
    const offsetMs = recording.recordedAtMs + 1_000 - Date.now();
    ({ client } = await startSingleNode(scope, { folder, environment: clockAt(Date.now() + offsetMs) }));
    kv = new Kvorum({ url: client.url, timeout: "1m", seams: { wallMs: () => Date.now() + offsetMs } });
  });

  it("its settings, shards and operations open after kill -9", async () => {
    expect(await kv.admin.getSettings()).toMatchObject(settings);
    expect(await readShards(client)).toEqual(recording.shards);
    expect(await readOperations(kv)).toEqual(recording.operations);
  });

  it("its size samples keep their rates", async () => {
    const bytes = await until(
      "the size is reported",
      async () => (await readSampledBytes(client)) || undefined,
    );
    expect(bytes / recording.sampledBytes).toBeCloseTo(1, 1);
  });

  it("R106: its scrub results remain, and another scrub passes", async () => {
    const { admin } = kv;
    const passed = { shards: { unchecked: 0, mismatch: 0 } };
    expect(await admin.getScrub()).toMatchObject({ ...passed, run: recording.scrub });
    expect(await scrub(admin)).toMatchObject({ skipped: 0 });
    expect(await admin.getScrub()).toMatchObject(passed);
  });

  it("its shards merge after they have become empty, except at the pinned boundary", async () => {
    const ranges = kv.keyspace("ranges");
    for (const { key } of await ranges.scan({}).toArray()) await ranges.delete(key);
    await until("the empty shards are merged", async () => (await shardCountOf(client, "ranges")) <= 2);
    const shards = (await shardsOf(client)).filter(({ keyspace }) => keyspace === "ranges");
    expect(shards.map(({ start }) => start)).toEqual(["", Buffer.from(pinnedKey).toString("hex")]);
  });
});
