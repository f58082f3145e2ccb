/** Finds lagging logs and prepared transactions in data directories, without changing them. @module */
import { join } from "node:path";
import { metaTags, placementGroup } from "#proto";
import { realClock, silentLogger } from "#runtime";
import { type Engine, type Family, withSoundStore } from "#storage";
import { laggingNode, nodeNames, type ThreeNodes, type Write } from "./three-nodes.ts";

/** Positions in the keys of rows, which docs/internals/formats.md describes. */
const entryKey = { bytes: 17, indexAt: 9 };
const partKey = { statePartAt: 9, statePart: 9 };
const rowsMax = 1_000_000;

interface Store {
  readonly name: string;
  /** The last index in the log of each shard. */
  readonly lastIndexes: ReadonlyMap<number, number>;
  /** The values of all log entries, of all user rows, and of all prepared parts. */
  readonly log: Buffer;
  readonly data: Buffer;
  readonly parts: Buffer;
}

/**
 * A part holds the values that it would write, and a decision to commit holds those of the home (ADR 28). The
 * values are unique, so a search for them needs no decoder of a release's commands.
 */
export async function inspectStores(
  folder: string,
  writes: readonly Write[],
): Promise<Pick<ThreeNodes, "lagEntries" | "undecided" | "unfinished">> {
  const stores: Store[] = [];
  for (const name of nodeNames) {
    const options = { logger: silentLogger, clock: realClock() };
    stores.push(await withSoundStore(join(folder, name), options, async (engine) => readStore(name, engine)));
  }
  const current = stores.filter(({ name }) => name !== laggingNode);
  const undecided: Write[] = [];
  const unfinished: Write[] = [];
  for (const write of writes) {
    const values = write.changes.flatMap(({ value }) => value ?? []);
    const prepared = values.find((value) => current.every(({ parts }) => parts.includes(value)));
    const atHome = values.find((value) => value !== prepared);
    if (prepared === undefined || atHome === undefined) continue;
    if (stores.some(({ data }) => data.includes(atHome))) unfinished.push(write);
    else if (!stores.some(({ log }) => log.includes(atHome))) undecided.push(write);
  }
  return { lagEntries: lagOf(stores, current), undecided, unfinished };
}

function lagOf(stores: readonly Store[], current: readonly Store[]): number {
  const lagging = stores.find(({ name }) => name === laggingNode)?.lastIndexes ?? [];
  const lags = [...lagging].map(([shard, index]) =>
    Math.min(...current.map(({ lastIndexes }) => (lastIndexes.get(shard) ?? 0) - index)),
  );
  return Math.max(0, ...lags);
}

function readStore(name: string, engine: Engine): Store {
  const entries = rowsOf(engine, "raft").filter(({ key }) => key.length === entryKey.bytes);
  const lastIndexes = new Map<number, number>();
  for (const { key } of entries)
    lastIndexes.set(Number(key.readBigUInt64BE(0)), Number(key.readBigUInt64BE(entryKey.indexAt)));
  lastIndexes.delete(placementGroup);
  const parts = rowsOf(engine, "meta").filter(
    ({ key }) => key[0] === metaTags.shardState && key[partKey.statePartAt] === partKey.statePart,
  );
  const joined = (rows: readonly Row[]): Buffer => Buffer.concat(rows.map(({ value }) => value));
  return {
    name,
    lastIndexes,
    log: joined(entries),
    data: joined(rowsOf(engine, "data")),
    parts: joined(parts),
  };
}

interface Row {
  readonly key: Buffer;
  readonly value: Buffer;
}

function rowsOf(engine: Engine, family: Family): Row[] {
  const { rows, finished } = engine.scan({ family, start: Uint8Array.of() }, { limit: rowsMax });
  if (!finished) throw new Error(`the family ${family} has more than ${rowsMax} rows`);
  const at = (index: number): Buffer => Buffer.from(rows[index] ?? []);
  return Array.from({ length: rows.length / 2 }, (_, row) => ({ key: at(2 * row), value: at(2 * row + 1) }));
}
