// @module-tag slow
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, it } from "vitest";
import { json, Kvorum, op, outsideTransaction } from "#client";
import { supportedClusterVersion } from "#proto";
import { root } from "../support/launcher/root.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";
import { send } from "./contents.ts";
import { releases } from "./list.ts";
import { clockAt } from "./single-node.ts";
import {
  keysMax,
  purgedKey,
  readOfPurged,
  readVersions,
  scriptKey,
  scriptRuns,
  startTwoNodes,
  type Version11,
} from "./version-11.ts";
import { type Callers, makeCall, type RecordedCall } from "./version-11-calls.ts";
import { readValue, schemaValues } from "./version-11-values.ts";

const here = join(root, "test/releases");
const recorded = releases.filter((release) => existsSync(join(here, release, "version-11.json")));

/** The release keeps the idempotency keys of these methods apart from the data keys (R70). */
const transactionMethods: readonly RecordedCall["method"][] = ["transaction", "txn", "POST /v1/txn"];

/** A repeat has no conflict of its own, whose write would count as a change. */
function repeatOf(call: RecordedCall): RecordedCall {
  if (call.method === "transaction with a conflict") return { ...call, method: "transaction" };
  return call.method === "update with a conflict" ? { ...call, method: "update" } : call;
}

function titleOf({ method, keyspace, view = "", keys, token, idempotencyKey }: RecordedCall): string {
  return `${method} of ${keyspace}/${view}${keys}${token ? ` by ${token}` : ""} under ${idempotencyKey}`;
}

it("has the recordings", () => {
  expect(recorded).toContain("bcf4b11e");
});

describe.each(recorded)("release %s", (release) => {
  const scope = fileScope();
  const recording: Version11 = JSON.parse(readFileSync(join(here, release, "version-11.json"), "utf8"));
  let callers: Callers;
  let kv: Kvorum;

  beforeAll(async () => {
    const folder = scope.folder();
    execFileSync("tar", ["-xzf", join(here, release, "version-11.tar.gz"), "-C", folder]);
    const offsetMs = recording.recordedAtMs + 1_000 - Date.now();
    const environment = clockAt(Date.now() + offsetMs);
    const http = (await startTwoNodes(scope, folder, () => environment)).member("n1").client;
    const seams = { wallMs: () => Date.now() + offsetMs };
    const connect = (token?: string) =>
      new Kvorum({ url: http.url, timeout: "1m", seams, ...(token && { token }) });
    callers = { op, outsideTransaction, http, connect, tenantSecret: recording.secrets.tenant };
    kv = connect();
    const version = async () => (await kv.admin.getCluster()).version;
    await until("the cluster version has risen", async () => (await version()) === supportedClusterVersion);
  });

  /** Any commit changes the result, even one that stores the same value again. */
  async function revisionsOf({ keyspace }: RecordedCall): Promise<string[]> {
    const entries = await kv.keyspace(keyspace).scan({}, { keysOnly: true }).toArray();
    return entries.map(({ key, revision }) => `${key} ${revision}`);
  }

  it("its rebalance ends, with the tasks of the shards that its splits create", async () => {
    expect(await kv.admin.waitForOperation(recording.rebalance)).toMatchObject({ state: "done" });
  });

  for (const call of recording.calls.map(repeatOf)) {
    it(`R69, R70: ${titleOf(call)} commits no second time`, async () => {
      const before = await revisionsOf(call);
      // A repeat may return the first result or throw.
      await makeCall(call, callers).catch(() => {});
      expect(await revisionsOf(call)).toEqual(before);
      if (transactionMethods.includes(call.method)) {
        await makeCall({ ...call, keys: [`${call.keys[0]}-other`] }, callers).catch(() => {});
        expect(await revisionsOf(call), "with another data key").toEqual(before);
      }
      // Only the idempotency key has prevented the commit.
      await makeCall({ ...call, idempotencyKey: `${call.idempotencyKey}-new` }, callers);
      expect(await revisionsOf(call)).not.toEqual(before);
    });
  }

  it("R70: a transaction that did not commit has left its idempotency key unused", async () => {
    const { abandoned } = recording;
    const before = await revisionsOf(abandoned);
    await makeCall(abandoned, callers);
    expect(await revisionsOf(abandoned)).not.toEqual(before);
  });

  it.for(Object.entries(schemaValues(json)))("its %s value reads as it did", async ([name, { codec }]) => {
    expect(await readValue(kv, name, codec)).toEqual(recording.values[name]);
  });

  it("R142: its version logs have every version, and take new ones", async () => {
    expect(await readVersions(kv)).toEqual(recording.versions);
    const { revision } = await kv.keyspace("logged").put("a", "new");
    expect(await readVersions(kv)).toEqual([`a ${revision} new`, ...recording.versions]);
  });

  it("its keyspaces have kept history since their creation", async () => {
    expect(await callers.http.json("/v1/ks/logged/history?prefix=z")).toMatchObject({ complete: true });
  });

  it("R120: a retry is not replayed a purged value", async () => {
    const { body } = await send(callers.http, readOfPurged);
    expect(JSON.parse(body)).toMatchObject({ code: "idempotency_expired" });
    expect(recording.versions.filter((version) => version.startsWith(purgedKey))).toEqual([]);
  });

  it("R127: the scripts that shared a command have a version each", async () => {
    expect(await kv.history(scriptKey).toArray()).toHaveLength(scriptRuns);
  });

  it("keeps its limit of idempotency keys, and its token with the role backup", async () => {
    expect(await kv.admin.getSettings()).toMatchObject({ max_idempotency_keys_per_shard: keysMax });
    const archiver = callers.connect(recording.secrets.archiver);
    expect(await archiver.keyspace("logged").get("z")).not.toBeNull();
    await expect(archiver.put("key", "value")).rejects.toMatchObject({ code: "forbidden" });
  });
});
