import { existsSync } from "node:fs";
import { join } from "node:path";
import { type Survey, salvageRows, surveyOf } from "#node/recovery";
import type { KeyspaceDescriptor } from "#proto";
import { plural, realClock, silentLogger } from "#runtime";
import { type Engine, StorageError, withDamagedStore } from "#storage";
import { keyspace as keyspaceSetting } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { asOwnerOf } from "./as-owner.ts";
import { salvagePartition, salvageShard } from "./salvage-flags.ts";

/** `kvorum salvage DIR`: prints the readable keys of one keyspace as `export` does, and reports the rest. */
export const salvage: Run = async (context) => {
  const [dir = ""] = context.args;
  if (!existsSync(join(dir, "journal")))
    throw new CommandError(exitCodes.notFound, `${dir} is not a data directory`);
  const options = { logger: silentLogger, clock: realClock() };
  try {
    return await asOwnerOf(dir, () => withDamagedStore(dir, options, (engine) => print(context, engine)));
  } catch (error) {
    if (!StorageError.is(error)) throw error;
    const why =
      error.code === "locked"
        ? "the node is running: stop it first"
        : `nothing can be salvaged: ${error.message}`;
    throw new CommandError(exitCodes.failed, `${dir}: ${why}`);
  }
};

async function print(context: Context, engine: Engine): Promise<number> {
  const { io } = context;
  const survey = surveyOf(engine);
  if (survey === undefined)
    throw new CommandError(exitCodes.failed, "this directory holds no cluster member");
  const { id, partition } = keyspaceOf(context, survey);
  const shards = survey.shards.filter(({ descriptor }) => descriptor.keyspace === id);
  const total = { keys: 0, leased: 0, gaps: 0 };
  for (const { descriptor, keptMicros, logMicros } of shards) {
    if (logMicros > keptMicros)
      io.err(
        `shard ${descriptor.id}: writes after revision ${keptMicros} are not applied, and are left out\n`,
      );
    let position = "at its start";
    for (const rows of salvageRows(engine, descriptor, partition)) {
      if (rows === "gap") {
        total.gaps += 1;
        io.err(`shard ${descriptor.id}: skipped unreadable keys ${position}\n`);
        continue;
      }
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
  const skipped = `${plural(total.gaps, "damaged range")} and ${plural(total.leased, "leased key")}`;
  io.err(
    `saved ${plural(total.keys, "key")} of the ${plural(shards.length, "shard")} on this node; skipped ${skipped}\n`,
  );
  return total.gaps === 0 ? exitCodes.ok : exitCodes.failed;
}

/** Only a member of placement stores the names and partitions of keyspaces. */
function keyspaceOf(
  { values }: Context,
  { placement, shards }: Survey,
): Pick<KeyspaceDescriptor, "id" | "partition"> {
  const shard = values.get(salvageShard);
  const partition = values.get(salvagePartition);
  if (shard !== undefined && partition !== undefined) {
    const id = shards.find(({ group }) => group === shard)?.descriptor.keyspace;
    if (id === undefined)
      throw new CommandError(exitCodes.notFound, `this node has no replica of shard ${shard}`);
    return { id, partition };
  }
  if (shard !== undefined || partition !== undefined)
    throw new UsageError("pass --shard and --partition together");
  if (placement === null)
    throw new UsageError("this node does not store the names of keyspaces: pass --shard and --partition");
  const { keyspaces } = placement.state;
  const name = values.get(keyspaceSetting, "default");
  const found = keyspaces.find((keyspace) => keyspace.name === name);
  if (found !== undefined) return found;
  const names = keyspaces.map((keyspace) => keyspace.name).join(", ");
  throw new CommandError(exitCodes.notFound, `keyspace ${name} does not exist; there are ${names}`);
}
