/**
 * Writes a history to a data directory, and examines a directory as a starting node would.
 * @module
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual, promisify } from "node:util";
import { copyIdentity, type Member, putIdentity, readCopiedIdentity } from "#node/identity-copy";
import { realClock, silentLogger } from "#runtime";
import {
  type Batch,
  closeDespiteDamage,
  type Engine,
  families,
  openDataDirectory,
  PackedRows,
  readDamage,
  resetDataDirectory,
} from "#storage";
import { type Change, rowsAfter, type Step } from "./history.ts";

/** The store has all its rows, or has recorded damage before it returned a wrong one. */
export type Outcome = "whole" | "damage";

const options = { logger: silentLogger, clock: realClock() };
const identity: Member = {
  kind: "member",
  cluster: "drill",
  name: "n1",
  clusterId: "0123456789abcdef0123456789abcdef",
  nodeId: 1,
  nonce: "0123456789abcdef",
  clusterVersion: 8,
};

export async function createStore(dir: string): Promise<Engine> {
  const engine = await openDataDirectory(dir, options);
  const batch = engine.batch();
  putIdentity(batch, identity);
  await promisify(engine.write.bind(engine))(batch, { sync: true });
  await copyIdentity(dir, engine, silentLogger);
  return engine;
}

/** Resolves after the step is acknowledged. @returns the engine that is open then */
export async function runStep(engine: Engine, dir: string, step: Step): Promise<Engine> {
  if (step.kind === "restart") {
    await engine.close();
    return await openDataDirectory(dir, options);
  }
  if (step.kind === "flush") await promisify(engine.maintenance.flush)();
  if (step.kind === "compact")
    await promisify(engine.maintenance.compact)({ family: "data", start: Buffer.of() });
  if (step.kind === "settle" || step.kind === "ingest")
    await new Promise((done) => engine.prepareIngest(done));
  if (step.kind === "write")
    await promisify(engine.write.bind(engine))(batchOf(engine, step.changes), { sync: true });
  if (step.kind === "ingest")
    await promisify(engine.ingest.bind(engine))(pageOf(step.changes), { sync: true });
  return engine;
}

function pageOf(puts: readonly Change[]): PackedRows {
  const ascending = puts.toSorted((a, b) => (a.key < b.key ? -1 : 1));
  const rows = ascending.flatMap(({ key, value = Buffer.of() }) => [Buffer.from(key, "latin1"), value]);
  return PackedRows.of({ family: "data", rows });
}

function batchOf(engine: Engine, changes: readonly Change[]): Batch {
  const batch = engine.batch();
  for (const { family, key, value } of changes) {
    if (value === undefined) batch.delete(family, Buffer.from(key, "latin1"));
    else batch.put(family, Buffer.from(key, "latin1"), value);
  }
  return batch;
}

/**
 * Reads all rows of a directory. A damaged one must also be safe to put back into service, as the manual
 * describes.
 * @param isReplaced - whether a damaged store is also replaced
 * @throws Error if the store is neither whole nor recorded as damaged
 */
export async function examine(dir: string, history: readonly Step[], isReplaced: boolean): Promise<Outcome> {
  if ((await readStore(dir, history)) === "whole") return "whole";
  rmSync(join(dir, "damaged"));
  if ((await readStore(dir, history)) === "damage" && isReplaced)
    await resetDataDirectory(dir, options, () => {});
  return "damage";
}

async function readStore(dir: string, history: readonly Step[]): Promise<Outcome> {
  let engine: Engine | undefined;
  let difference: string | undefined;
  try {
    engine = await openDataDirectory(dir, options);
    await copyIdentity(dir, engine, silentLogger);
    difference = differenceOf(engine, history);
  } catch (error) {
    if (readDamage(dir) === undefined) throw error;
  } finally {
    if (engine !== undefined) await closeDespiteDamage(engine);
  }
  if (difference !== undefined) throw new Error(difference);
  if (!isDeepStrictEqual(await readCopiedIdentity(dir), identity)) throw new Error("the identity is wrong");
  return readDamage(dir) === undefined ? "whole" : "damage";
}

/** Stops at the first wrong result, so that an error of a later read cannot hide it. */
function differenceOf(engine: Engine, history: readonly Step[]): string | undefined {
  for (const family of families) {
    const expected = rowsAfter(history, family);
    for (const [key, value] of expected) {
      const found = engine.get(family, Buffer.from(key, "latin1"));
      if (found === undefined || !value.equals(found))
        return `the ${family} row ${JSON.stringify(key)} is ${found === undefined ? "missing" : "wrong"}`;
    }
    // The identity and the store's own rows precede the history's rows of `meta`.
    const start = Buffer.from(family === "meta" ? "a" : "");
    const { rows } = engine.scan({ family, start }, { limit: 2 ** 20 });
    const count = expected.size;
    if (rows.length !== 2 * count)
      return `a scan finds ${rows.length / 2} ${family} rows instead of ${count}`;
  }
  return undefined;
}
