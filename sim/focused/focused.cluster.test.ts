// @module-tag slow
import { expect, it } from "vitest";
import { productAssembly } from "../cluster/product-assembly.ts";
import { calmPlan } from "../mutants/calm-plan.ts";
import { withSessionsAcrossShards } from "../mutants/cross-shard-session-mutants.ts";
import { describeFailure } from "../report.ts";
import { runSeed } from "../run.ts";
import { archive } from "./archive/mod.ts";
import { barrier } from "./barrier.ts";
import { damage } from "./damage.ts";
import { deadShard } from "./dead-shard/mod.ts";
import { lockDelay } from "./lock-delay.ts";
import { recovery } from "./recovery.ts";
import { redisOrder } from "./redis-order.ts";
import { redisScripts } from "./redis-scripts.ts";
import { redisWatch } from "./redis-watch.ts";
import { type Focus, runFocused } from "./run.ts";
import { slices } from "./slices.ts";
import { splitQuorum } from "./split-quorum.ts";
import { tenants } from "./tenants.ts";
import { storedTokens } from "./tokens.ts";
import { versionLog } from "./version-log.ts";

/** A change of the product changes every schedule, so a seed that misses a case is followed by the next. */
async function expectExercised(focus: Focus, cases: readonly string[]): Promise<void> {
  const missing = new Set(cases);
  for (let seed = 1; seed <= 12 && missing.size > 0; seed++) {
    const { violation, report, exercised } = await runFocused(focus, seed);
    expect(violation, report).toBeUndefined();
    for (const what of Object.keys(exercised)) missing.delete(what);
  }
  expect([...missing]).toEqual([]);
}

it("R57: a recovery resolves every part, and a transaction without a lost step stays atomic", () =>
  expectExercised(recovery, [
    "parts resolved after a recovery",
    "transactions in flight that a recovery aborted",
  ]));

it("R104, R105, R117: a damaged node routes requests, and is rebuilt under load", () =>
  expectExercised(damage, ["scans through a damaged node", "repairs beside a second bad block"]));

it("R111: healthy shards serve every kind of call beside shards without a quorum", () =>
  expectExercised(deadShard, ["healthy: scan", "healthy: transaction"]));

it("R141: an upgrade from too old a release proposes nothing early, and loses nothing", () =>
  expectExercised(barrier, [
    "writes rejected behind the barrier",
    "parts that were prepared at the barrier",
  ]));

it("R62: a Consul lock can be acquired after its lock delay, and not before", () =>
  expectExercised(lockDelay, [
    "acquires rejected after the holder's end",
    "locks acquired after the delay of a destroyed holder",
  ]));

it("R115: writes that are applied in slices, or by a later entry, are applied once", () =>
  expectExercised(slices, ["batches applied in slices", "writes left to a later entry"]));

it("R142: reads of the past are exact while version logs are pruned, divided, merged and purged", () =>
  expectExercised(versionLog, [
    "reads of the past",
    "reads before the window",
    "keys purged",
    "divisions in progress",
    "logs with several sections",
  ]));

it("R74: EXEC never commits after a watched key was modified", () =>
  expectExercised(redisWatch, [
    "EXECs aborted after a write",
    "EXECs aborted after a deletion",
    "EXECs committed with watched keys in several shards",
  ]));

it("R127: scripts are serializable, and apply once", () =>
  expectExercised(redisScripts, ["sums read by a script", "transfers by a script"]));

it("R133: the pipelined commands of a connection take effect in order, and once", () =>
  expectExercised(redisOrder, ["chains written", "chains read during a write"]));

it("R83: a revocation holds behind a cut link, and after a restart beside a stale member", () =>
  expectExercised(storedTokens, [
    "revocations that passed a cut link",
    "routers that started beside a stale member",
    "revocations not confirmed by all",
  ]));

it("R85, R86: a flood is held and a rate is kept, and no rejected write is applied", () =>
  expectExercised(tenants, [
    "requests and chunks held",
    "writes rejected by sharing",
    "writes rejected for a rate",
    "chunks read within a share",
  ]));

it("R93: a child survives the loss of the only node that has applied its split", () =>
  expectExercised(splitQuorum, ["children read"]));

it("R80 to R82: an archive and a standby hold only states that their source had", () =>
  expectExercised(archive, [
    "archivers that lost a segment to another",
    "prunings",
    "positions of a standby that is following",
    "restores into a cluster",
  ]));

it("R94: after the loss of its only base, an archive restores the times that it lists", async () => {
  const { violation, report, exercised } = await runFocused(archive, 204_848_056);
  expect(violation, report).toBeUndefined();
  expect(exercised["restores into a cluster"]).toBe(1);
});

it("R37: the seed determines a run with an archive and a standby", async () => {
  const short: Focus = {
    ...archive,
    plan: (seed) => ({ ...archive.plan(seed), nodes: 1, replicas: 1, faultMs: 500, faults: [] }),
  };
  const first = await runFocused(short, 1, { hashing: true });
  expect(first).toMatchObject({ violation: undefined, trace: expect.any(String) });
  expect(await runFocused(short, 1, { hashing: true })).toEqual(first);
});

it("R59: a client session's transaction across shards applies once, through whichever routers", () => {
  const adjust = () => ({ ...withSessionsAcrossShards(calmPlan(1)), faultMs: 300 });
  const result = runSeed(1, { assembly: productAssembly, adjust });
  expect(result.violation, describeFailure(result)).toBeUndefined();
  expect(result.exercised["replays across shards in a client session"]).toBeGreaterThan(0);
});

it("R37: the seed determines a run whose requests pass through promises and HTTP", async () => {
  const short: Focus = {
    ...lockDelay,
    plan: (seed) => ({ ...lockDelay.plan(seed), faultMs: 200, faults: [] }),
  };
  const first = await runFocused(short, 1, { hashing: true });
  expect(first).toMatchObject({ violation: undefined, trace: expect.any(String) });
  expect(await runFocused(short, 1, { hashing: true })).toEqual(first);
});
