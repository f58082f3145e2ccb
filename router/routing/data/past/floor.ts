/**
 * Raises the clocks of a keyspace's shards, so that a restore's revisions exceed its source's.
 * @module
 */
import { floorLeadMsMax, formatTime, timeMicrosMax } from "#proto";
import type { Context } from "../../core/calls/call.ts";
import type { Failure } from "../../core/outcome.ts";
import { all, orFail, type Procedure, rejection, wait } from "../../core/procedure.ts";
import { allKeys, divideByShard } from "../../core/routes/key-ranges.ts";
import type { KeyRange, KeyspaceRoutes } from "../../core/routes/route-map.ts";
import { type SliceOutcome, VersionsCall } from "./versions-call.ts";

const shardsInFlightMax = 32;

export interface FloorIntent {
  readonly keyspace: string;
  readonly revision: number;
  readonly timeoutMs: number;
}

export type FloorOutcome = Pick<FloorIntent, "keyspace" | "revision"> | Failure;

/**
 * A shard serves a listing at a time only after its clock has reached it (R76), so this lists nothing in each
 * shard. Splits and merges never lower a clock. It can be repeated after a failure.
 */
export function* raiseFloor(
  context: Context,
  keyspace: KeyspaceRoutes,
  { revision, timeoutMs }: FloorIntent,
): Procedure<FloorOutcome> {
  const { clock } = context;
  if (revision > clock.wallMicros() + floorLeadMsMax * 1_000) {
    const detail = `revision: ${formatTime(revision)} is more than 24 hours ahead of this node's clock`;
    throw rejection("bad_parameter", detail);
  }
  const deadlineMs = clock.nowMs() + timeoutMs;
  const ranges = divideByShard(allKeys, keyspace);
  function* raiseRanges(): Procedure {
    for (let range = ranges.pop(); range !== undefined; range = ranges.pop())
      yield* raiseRange(context, keyspace, range, revision, deadlineMs);
  }
  yield* all(Array.from({ length: shardsInFlightMax }, raiseRanges));
  return { keyspace: keyspace.descriptor.name, revision };
}

function* raiseRange(
  context: Context,
  keyspace: KeyspaceRoutes,
  { start, end }: KeyRange,
  revision: number,
  deadlineMs: number,
): Procedure {
  const keys = keyspace.descriptor.partition === "hash" ? allKeys : undefined;
  const nothing = { order: "time", sinceMicros: timeMicrosMax, rows: "none", limit: 1 } as const;
  for (let key: Uint8Array | undefined = start; key !== undefined;) {
    const params = { ...nothing, from: { key }, end, keys, afterKey: undefined, at: revision, isFloor: true };
    const leftMs = deadlineMs - context.clock.nowMs();
    const slice: SliceOutcome = yield* wait<SliceOutcome>((done) =>
      new VersionsCall(context, keyspace, params, leftMs, done).advance(),
    );
    key = orFail(slice).rest?.key;
  }
}
