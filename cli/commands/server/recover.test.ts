import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { writeIdentity } from "#node/recovery";
import { supportedClusterVersion } from "#proto";
import { silentLogger, VirtualClock } from "#runtime";
import { openDataDirectory } from "#storage";
import { CliFixture } from "../../testing/fixture.ts";
import { reshapeAdvice } from "./recover.ts";

it("R11: rejects the directory of a newer cluster version, which a recovery would lower", async () => {
  const dir = mkdtempSync(join(tmpdir(), "kvorum-recover-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const engine = await openDataDirectory(dir, { logger: silentLogger, clock: new VirtualClock() });
  const clusterVersion = supportedClusterVersion + 1;
  const node = { cluster: "c", name: "n1", nonce: "ab", clusterId: "cd", nodeId: 1 };
  writeIdentity(engine, { kind: "member", ...node, clusterVersion }, () => {});
  await engine.close();
  const cli = await CliFixture.open();
  onTestFinished(() => cli.close());

  const { code, err } = await cli.kvorum(["recover", dir]);
  expect(code).toBe(1);
  expect(err).toContain(`the cluster is at ${clusterVersion}: start a newer build`);
});

it("R43: the plan names the shards whose unapplied split or merge it discards", () => {
  expect(reshapeAdvice([{ id: 1 }])).toBe("");
  expect(reshapeAdvice([{ id: 1 }, { id: 2, hasPendingReshape: true }])).toMatch(
    /split or merge of shard 2, and .*\n.*run the surviving nodes/,
  );
});
