/** Fills the keyspaces of the balance benchmark, and arranges their shards by hand. @module */
import { bytes, type Kvorum } from "#client";
import { seededRandom } from "#runtime";
import type { Operator } from "../replace/operator.ts";
import { keysPerTenant, tenantPrefix } from "./cases.ts";

export async function fill(kv: Kvorum, tenants: readonly number[], valueBytes: number): Promise<void> {
  const random = seededRandom("fill");
  const entries = tenants.flatMap((tenant) =>
    Array.from(
      { length: keysPerTenant },
      (_, key) => [`${tenantPrefix(tenant)}${key}`, Buffer.from(random.hex(valueBytes), "hex")] as const,
    ),
  );
  await kv.at("", bytes).putMany(entries, { timeout: "5m" });
}

export interface Arrangement {
  readonly keyspace: string;
  /** Ascending. Each shard gets as many of them. */
  readonly tenants: readonly number[];
  /** The nodes of each shard, starting with its leader. */
  readonly shards: readonly (readonly string[])[];
}

/** Divides a range keyspace of one shard, and moves the parts. Balancing must be turned off. */
export async function arrange(
  { admin }: Kvorum,
  operator: Operator,
  arrangement: Arrangement,
): Promise<void> {
  const { keyspace, tenants, shards } = arrangement;
  const list = async () =>
    (await admin.listShards({ keyspace })).toSorted((a, b) => (a.start < b.start ? -1 : 1));
  const run = async (path: string, body: object): Promise<void> => {
    const id = await operator.begin(path, body);
    if (id !== undefined)
      await operator.until(
        `operation ${id} ends`,
        async () => (await admin.getOperation(id)).state !== "running",
      );
  };
  for (let at = 1; at < shards.length; at++) {
    await operator.until("the shards have leaders", async () =>
      (await list()).every(({ leader }) => leader !== null),
    );
    const first = tenants[Math.floor((at * tenants.length) / shards.length)] ?? 0;
    await run(`shards/${(await list()).at(-1)?.id}/split`, { at: tenantPrefix(first) });
  }
  await operator.untilIdle();
  await Promise.all(
    (await list()).map(async ({ id, replicas }, at) => {
      const wanted = shards[at] ?? [];
      const held = replicas.map(({ node }) => node);
      const arriving = wanted.filter((node) => !held.includes(node));
      for (const from of held.filter((node) => !wanted.includes(node)))
        await run(`shards/${id}/move`, { from, to: arriving.pop() });
      await run(`shards/${id}/transfer-leader`, { to: wanted[0] });
    }),
  );
  await operator.untilIdle();
}

/** Shards that alternate between two copysets, so that each of six nodes leads every sixth. */
export function evenShards(count: number): string[][] {
  return Array.from({ length: count }, (_, shard) => {
    const first = 1 + 3 * (shard % 2);
    return [0, 1, 2].map((at) => `n${first + ((Math.floor(shard / 2) + at) % 3)}`);
  });
}
