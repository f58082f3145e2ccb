// @module-tag slow
/** The rows of `_system` and placement in the table of `docs/reference/consistency.md`. */
import { expect, it } from "vitest";
import { type Kvorum, KvorumError, op, when } from "#client";
import { placementGroup } from "#proto";
import { type FocusedRun, runFocused } from "../run.ts";
import { Clients } from "./clients.ts";
import { arrange, plan, shardOf } from "./layout.ts";
import { healthyCalls } from "./loads.ts";

type Calls = Record<string, () => Promise<unknown>>;

/** @returns the names of the calls that fail while the group has no quorum */
async function failuresWithout(group: "_system" | "placement"): Promise<string[]> {
  const failed: string[] = [];
  const phases = async (run: FocusedRun) => {
    const clients = new Clients(run);
    const open = (nodes: Parameters<Clients["open"]>[1]) => clients.open("client", nodes, { timeout: "3s" });
    // Placement cannot be moved, so all shards leave two of its nodes instead.
    const moved = () =>
      group === "_system"
        ? [shardOf(run, "", group)]
        : run.cluster.groups.filter((id) => id !== placementGroup);
    const { stable, failing, survivor } = await arrange(run, open, moved);
    const kv = open([survivor]);
    const calls = await run.complete("the leases exist", 5_000, () => callsOf(run, kv));
    for (const node of group === "_system" ? failing : stable.slice(1)) node.kill({ keep: "all" });
    await run.advance(8_000);
    for (const [name, call] of Object.entries(calls))
      await run.complete(name, 20_000, async () => {
        await call().catch((error) =>
          KvorumError.is(error) && error.retryable ? failed.push(name) : run.fail(error),
        );
        return true;
      });
    await run.heal();
  };
  const { report } = await runFocused({ name: "dead-shard", plan, phases, mutants: [] }, 1);
  expect(report).toBe("");
  return failed;
}

async function callsOf(run: FocusedRun, kv: Kvorum): Promise<Calls> {
  const random = run.world.random.fork("calls");
  const lease = await kv.lease({ ttl: "1h" });
  await kv.put("a/attached", "1", { lease });
  await kv.put("a/expiring", "1", { ttl: "5s" });
  const usual = Object.entries(healthyCalls("c")).map(([name, call]) => [name, () => call(kv, random)]);
  return {
    ...Object.fromEntries(usual),
    attach: () => kv.put("a/new", "1", { lease }),
    "lease condition": () => kv.txn({ if: [when.lease(lease)], then: [op.put("a/new", "1")] }),
    "get of an attached key": async () => expect(await kv.get("a/attached")).not.toBeNull(),
    "put of an attached key": () => kv.put("a/attached", "2"),
    expiry: async () => expect(await kv.get("a/expiring")).toBeNull(),
    "new keyspace": () => kv.admin.createKeyspace({ name: "new", partition: "hash", shards: 1 }),
    setting: () => kv.admin.changeSettings({ merge_empty: true }),
    split: () => kv.admin.splitShard(shardOf(run, "y"), { at: "y" }),
  };
}

it("R111: without a quorum of `_system`, only the calls that need a lease fail", async () => {
  expect(await failuresWithout("_system")).toEqual(["lease", "attach", "lease condition"]);
});

it("R111: without a quorum of placement, only changes of the cluster fail", async () => {
  expect(await failuresWithout("placement")).toEqual(["new keyspace", "setting", "split"]);
});
