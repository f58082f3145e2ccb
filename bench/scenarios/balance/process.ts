/** The application of the balance benchmark: one client, which discovers the nodes that join. @module */
import { bytes, Kvorum } from "#client";
import { seededRandom } from "#runtime";
import { type Loop, type LoopResult, runLoop } from "../client/closed-loop.ts";
import { keysPerTenant, tenantPrefix } from "./cases.ts";

export interface BalanceSpec {
  readonly urls: readonly string[];
  readonly valueBytes: number;
  /** Its calls go only to `urls`. */
  readonly keyspaceWithoutDiscovery: string;
}

export interface BalanceRound extends Loop {
  /** A `list` reads all keys of a tenant, and a `put` overwrites one. */
  readonly call: "list" | "put";
  readonly keyspace: string;
  readonly tenants: readonly number[];
}

const spec = JSON.parse(process.argv[2] ?? "") as BalanceSpec;
const discovering = new Kvorum({ urls: spec.urls, discovery: true });
const fixed = new Kvorum(spec.urls);
const random = seededRandom("balance");
const values = Array.from({ length: 1024 }, () => Buffer.from(random.hex(spec.valueBytes), "hex"));

function run(round: BalanceRound): Promise<LoopResult> {
  const kv = round.keyspace === spec.keyspaceWithoutDiscovery ? fixed : discovering;
  const keys = kv.keyspace(round.keyspace).at("", bytes);
  return runLoop(round, async () => {
    const prefix = tenantPrefix(round.tenants[random.below(round.tenants.length)] ?? 0);
    if (round.call === "put")
      return keys.put(
        `${prefix}${random.below(keysPerTenant)}`,
        values[random.below(values.length)] as Buffer,
      );
    let found = 0;
    for await (const _ of keys.scan({ prefix }, { limit: 2 * keysPerTenant })) found += 1;
    if (found !== keysPerTenant) throw new Error(`${prefix} has ${found} keys`);
    return undefined;
  });
}

process.on("message", (round: BalanceRound) => void run(round).then((result) => process.send?.(result)));
// Exit with the parent.
process.on("disconnect", () => process.exit());
