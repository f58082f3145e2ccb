import { badParameter, KvorumError, restated } from "../base/errors.ts";
import type { Call, Key } from "../base/types.ts";
import { atMost } from "../base/within.ts";
import { batchLengthMax, type EncodedBatch, operationsMax, sendBatch } from "../requests/batch.ts";
import { errorOfProblem } from "../requests/failure.ts";
import type { Operation, OperationResult } from "../requests/operations.ts";
import type { Space } from "../requests/space.ts";
import { binaryOf, escapeKey } from "../values/bytes.ts";

const batchesAtOnce = 4;
/** The server's limit. It would reject such a key only after earlier batches were applied. */
const keyBytesMax = 4_096;
/** A batch waits this long for the first routes of its keyspace, and is then sent without groups. */
const routesWaitMs = 200;

interface EncodedWrite {
  /** The key without the prefix of its view. */
  readonly own: string;
  readonly key: Key;
  readonly binaryKey: string;
  readonly json: string;
  readonly writes: true;
}

interface GroupedBatch extends Pick<EncodedBatch, "groups" | "routingKey"> {
  readonly operations: readonly EncodedWrite[];
}

/**
 * Applies any number of writes in batches. All are encoded before the first is sent. After a failure no
 * further batch starts, and those in flight are awaited, so that the error can list what was applied.
 * @param writes - by key, in the form of `Entry.key`. One write per key needs no order among the batches.
 * @param hasLease - a put with a lease is a transaction of its own, so it cannot be in a group
 * @returns the result for each key of `writes`
 */
export async function writeMany(
  space: Space,
  method: string,
  writes: ReadonlyMap<string, Operation<unknown>>,
  options: Call,
  hasLease = false,
): Promise<ReadonlyMap<string, OperationResult>> {
  const batches: EncodedWrite[][] = [];
  let room = 0;
  for (const [own, { key, body }] of writes) {
    const binaryKey = binaryOf(key);
    const { length } = binaryKey;
    if (length === 0 || length > keyBytesMax)
      throw badParameter(`${method}: a key must have 1 to ${keyBytesMax} bytes, not ${length}`);
    const json = JSON.stringify(await body());
    if (json.length > room || batches.at(-1)?.length === operationsMax) {
      batches.push([]);
      room = batchLengthMax;
    }
    room -= json.length;
    batches.at(-1)?.push({ own, key, binaryKey, json, writes: true });
  }
  const applied = new Map<string, OperationResult>();
  const errors = new Map<string, KvorumError>();
  const unsent = batches.values();
  const send = async (): Promise<void> => {
    for (const batch of unsent) {
      const grouped = hasLease ? undefined : await groupByShard(space, batch, options);
      const operations = grouped?.operations ?? batch;
      const body = `{"ops":[${operations.map(({ json }) => json).join(",")}]}`;
      try {
        const results = await sendBatch(space, { ...grouped, operations, body }, options);
        for (const [i, { own }] of operations.entries()) {
          const result = results[i] as OperationResult;
          if (result.error === undefined) applied.set(own, result);
          else errors.set(own, errorOfProblem(result.error));
        }
      } catch (error) {
        if (!KvorumError.is(error)) throw error;
        for (const { own } of batch) errors.set(own, error);
      }
      if (errors.size > 0) return;
    }
  };
  await Promise.all(Array.from({ length: batchesAtOnce }, send));
  const [first] = errors;
  if (first === undefined) return applied;
  const [key, cause] = first;
  const appliedKeys = [...writes.keys()].filter((own) => applied.has(own));
  const isUnapplied =
    applied.size === 0 && [...errors.values()].every(({ outcome }) => outcome === "not_applied");
  const message = `${method}: ${applied.size} of ${writes.size} keys are known to be applied; "${key}" failed: ${cause.message}`;
  const outcome = isUnapplied ? "not_applied" : "unknown";
  throw restated(cause, message, { cause, outcome, applied: appliedKeys });
}

/**
 * Divides a batch into groups that a shard applies as one command each. The client chooses them, because they
 * must be the same in every attempt (ADR 88). Outdated routes only make a group slower.
 * @returns undefined if the routes are not known, or no two writes share a shard
 */
async function groupByShard(
  { caller, path }: Space,
  batch: readonly EncodedWrite[],
  options: Call,
): Promise<GroupedBatch | undefined> {
  const routes = caller.leaders?.routesFor(path, batch.length) ?? {};
  const { fetching } = routes;
  if (routes.table === undefined && fetching !== undefined)
    await atMost(caller.seams, routesWaitMs, options.signal, () => fetching);
  const { table } = routes;
  if (table === undefined) return undefined;
  const groups: EncodedWrite[][] = [];
  const open = new Map<object | undefined, EncodedWrite[]>();
  for (const write of batch) {
    const shard = table.shardOf(write.binaryKey);
    let group = open.get(shard);
    if (group === undefined || group.length === table.groupOpsMax) {
      group = [];
      open.set(shard, group);
      groups.push(group);
    }
    group.push(write);
  }
  if (groups.length === batch.length) return undefined;
  return {
    operations: groups.flat(),
    groups: groups.map(({ length }) => length).join("."),
    routingKey: open.size === 1 ? escapeKey(batch[0]?.key ?? "") : undefined,
  };
}
