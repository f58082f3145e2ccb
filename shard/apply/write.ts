import {
  commandAttempt,
  commandKey,
  commandKeyspace,
  commandVersion,
  dataKey,
  type WriteResponse,
  type WriteResult,
} from "#proto";
import type { Effect } from "../dedup/sessions/effect.ts";
import { hashOfKey } from "../dedup/sessions/page.ts";
import type { Known } from "../dedup/sessions/sessions.ts";
import type { Applying } from "./command.ts";
import { deleteHiddenRows } from "./expiry.ts";
import type { Operation } from "./operations.ts";
import type { ShardState } from "./shard-state.ts";

const reusedSequence: WriteResult = {
  kind: "bad_command",
  detail: "the session has given this sequence to another key",
};
/** Its caller has been told an outcome: nobody waits for this answer, and it must claim nothing. */
const lateCopy: WriteResult = { kind: "unknown" };

/** How a router's write is applied, read where it stands in the log; `operate` is what it does if let through. */
export function writeBy(
  operate: (operation: Operation) => Effect,
): (shard: ShardState, command: Uint8Array, at: Applying) => WriteResponse {
  return (shard, command, at) => {
    const result = resultOf(shard, command, operate, at);
    return { clockMicros: shard.clockMicros, result };
  };
}

/** R22, R23: what is known of the attempt comes first, then range, deadline, epoch, the condition and its effect. */
function resultOf(
  shard: ShardState,
  command: Uint8Array,
  operate: (operation: Operation) => Effect,
  { tx, stampMicros }: Applying,
): WriteResult {
  const attempt = commandAttempt(command);
  const keyspace = commandKeyspace(command);
  const key = commandKey(command);
  const keyHash = hashOfKey(keyspace, key);
  const known = shard.attempts.find(attempt, keyHash);
  if (known !== undefined) return answerOf(known);
  if (shard.frozen !== undefined) return { kind: "epoch_mismatch", current: [shard.present] };
  const current = shard.mismatch(commandVersion(command), keyspace, key);
  // `deadline` says that no copy was or will be applied (R24). Of a key that went to another shard only that
  // one can say so: it has the record.
  if (current !== undefined && !shard.holds(keyspace, key)) return { kind: "epoch_mismatch", current };
  if (shard.clockMicros > attempt.deadlineMicros) return { kind: "deadline" };
  if (current !== undefined) return { kind: "epoch_mismatch", current };
  const row = dataKey(keyspace, key);
  let wallMicros = stampMicros;
  if (shard.watermarkMs > 0) {
    deleteHiddenRows(shard, command, tx);
    // A leader whose clock is behind the watermark must not set a TTL that has ended already (R26).
    wallMicros = Math.max(stampMicros, (shard.watermarkMs + 1) * 1000);
  }
  const effect = operate({ command, shard, revision: shard.clockMicros, wallMicros, row, tx });
  shard.record(attempt, keyHash, effect);
  return effect;
}

function answerOf(known: Known): WriteResult {
  switch (known.kind) {
    case "applied":
      return known.effect;
    case "answered":
      return lateCopy;
    default:
      return reusedSequence;
  }
}
