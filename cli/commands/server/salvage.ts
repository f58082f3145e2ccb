import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Partition } from "#node/config";
import {
  hasLostRows,
  keyspaceOfShard,
  planKeyspaceRows,
  planShards,
  readablePlacement,
  type SalvagePlan,
  salvageRows,
  storedKeyspaceIds,
} from "#node/recovery";
import { plural, realClock, silentLogger } from "#runtime";
import { type DamagedStore, StorageError, withDamagedStore } from "#storage";
import { keyspace as keyspaceSetting } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { asOwnerOf } from "./as-owner.ts";
import { salvageKeyspaceId, salvagePartition, salvageShard } from "./salvage-flags.ts";

/** How the flags select the keyspace. Only a member of placement stores names and partitions. */
type Selection =
  | { readonly by: "name"; readonly name: string }
  | { readonly by: "shard" | "id"; readonly id: number; readonly partition: Partition };

/** `kvorum salvage DIR`: prints the readable keys of one keyspace as `export` does, and reports the rest. */
export const salvage: Run = async (context) => {
  const [dir = ""] = context.args;
  const selection = selectionOf(context);
  if (!["journal", "rocksdb"].some((name) => existsSync(join(dir, name))))
    throw new CommandError(exitCodes.notFound, `${dir} is not a data directory`);
  const options = { logger: silentLogger, clock: realClock() };
  try {
    return await asOwnerOf(dir, () =>
      withDamagedStore(dir, options, (store) => print(context, store, selection)),
    );
  } catch (error) {
    if (!StorageError.is(error)) throw error;
    const why =
      error.code === "locked"
        ? "the node is running: stop it first"
        : `nothing can be salvaged: ${error.message}`;
    throw new CommandError(exitCodes.failed, `${dir}: ${why}`);
  }
};

function selectionOf({ values }: Context): Selection {
  const shard = values.get(salvageShard);
  const keyspace = values.get(salvageKeyspaceId);
  const partition = values.get(salvagePartition);
  if (shard !== undefined && keyspace !== undefined)
    throw new UsageError("pass either --shard or --keyspace-id");
  const by = keyspace === undefined ? "shard" : "id";
  const id = shard ?? keyspace;
  if (id !== undefined && partition !== undefined) return { by, id, partition };
  if (id === undefined && partition === undefined)
    return { by: "name", name: values.get(keyspaceSetting, "default") };
  throw new UsageError(`pass ${by === "id" ? "--keyspace-id" : "--shard"} and --partition together`);
}

/** Exits with 0 only if the output has every key of the keyspace that this node had (R118). */
async function print({ io }: Context, store: DamagedStore, selection: Selection): Promise<number> {
  const { parts, losses, notes, partition } = planOf(store, selection);
  for (const line of [...notes, ...losses]) io.err(`${line}\n`);
  const total = { keys: 0, leased: 0, gaps: 0 };
  for (const { title, keys } of parts) {
    let position = "at its start";
    for (const page of salvageRows(store, keys, partition)) {
      if ("error" in page) {
        total.gaps += 1;
        io.err(`${title}: skipped unreadable keys ${position} (${page.error})\n`);
        continue;
      }
      const { rows } = page;
      const lines = rows
        .filter(({ isLeased }) => !isLeased)
        .map(({ fields }) => `${JSON.stringify(fields)}\n`);
      total.keys += lines.length;
      total.leased += rows.length - lines.length;
      position = `after ${JSON.stringify(rows.at(-1)?.fields["key"])}`;
      io.out(lines.join(""));
      await io.flushed();
    }
  }
  const source = selection.by === "id" ? `keyspace ${selection.id}` : `the ${plural(parts.length, "shard")}`;
  const skipped = `${plural(total.gaps, "damaged range")} and ${plural(total.leased, "leased key")}`;
  io.err(`saved ${plural(total.keys, "key")} of ${source} on this node; skipped ${skipped}\n`);
  if (total.gaps === 0 && losses.length === 0) return exitCodes.ok;
  io.err("the output is incomplete, for the reasons above\n");
  return exitCodes.failed;
}

function planOf(store: DamagedStore, selection: Selection): SalvagePlan & { readonly partition: Partition } {
  if (selection.by === "id") {
    if (!storedKeyspaceIds(store).includes(selection.id))
      throw new CommandError(
        exitCodes.notFound,
        `keyspace ${selection.id} has no readable key; ${idsText(store)}`,
      );
    return { ...planKeyspaceRows(store, selection.id), partition: selection.partition };
  }
  const { id, partition } =
    selection.by === "name"
      ? findKeyspace(store, selection.name)
      : { id: findKeyspaceOfShard(store, selection.id), partition: selection.partition };
  const plan = planShards(store, id);
  if (plan === "unreadable") throw lostMetadata(store, "the list of shards");
  return { ...plan, partition };
}

function findKeyspace(
  store: DamagedStore,
  name: string,
): { readonly id: number; readonly partition: Partition } {
  const placement = readablePlacement(store.engine);
  const keyspaces = typeof placement === "object" ? placement.keyspaces : [];
  const found = keyspaces.find((keyspace) => keyspace.name === name);
  if (found !== undefined) return found;
  if (placement === "unreadable" || hasLostRows(store))
    throw lostMetadata(store, `the record of keyspace ${name}`);
  if (placement === undefined)
    throw new UsageError("this node does not store the names of keyspaces: pass --shard and --partition");
  const names = keyspaces.map((keyspace) => keyspace.name).join(", ");
  throw new CommandError(exitCodes.notFound, `keyspace ${name} does not exist; there are ${names}`);
}

function findKeyspaceOfShard(store: DamagedStore, shard: number): number {
  const id = keyspaceOfShard(store.engine, shard);
  if (typeof id === "number") return id;
  if (id === "unreadable" || hasLostRows(store)) throw lostMetadata(store, `the record of shard ${shard}`);
  throw new CommandError(exitCodes.notFound, `this node has no whole replica of shard ${shard}`);
}

function lostMetadata(store: DamagedStore, what: string): CommandError {
  const advice = `${what} cannot be read: pass --keyspace-id and --partition; ${idsText(store)}`;
  return new CommandError(exitCodes.failed, [advice, ...store.findings.map(({ text }) => text)].join("\n  "));
}

function idsText(store: DamagedStore): string {
  return `the keyspaces with readable keys have these ids: ${storedKeyspaceIds(store).join(", ") || "none"}`;
}
