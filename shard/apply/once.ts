import { commandId, commandProgram, encodeProgramAnswer } from "#proto";
import { fingerprintOf, requestRowOf } from "../dedup/idempotency/record-row.ts";
import type { Effect } from "../dedup/sessions/effect.ts";
import type { Operation } from "./operations.ts";
import { run } from "./txn.ts";

/** A program. Under a user's id it is done once, and that is asked before all that it asks for itself. */
export function runOnce(operation: Operation): Effect {
  const { command, shard, revision, wallMicros, tx } = operation;
  const id = commandId(command);
  if (id.length === 0) return run(operation);
  const request = { row: requestRowOf(command), id, print: fingerprintOf(commandProgram(command)) };
  const known = shard.requests.find(tx, request, { clockMicros: revision, wallMicros });
  if (known?.kind === "done") return { kind: "ran", revision, answer: known.answer, replayed: true };
  if (known !== undefined) {
    const answer = encodeProgramAnswer({ kind: "id_refused", reason: known.reason });
    return { kind: "ran", revision, answer, replayed: false };
  }
  const effect = run(operation);
  shard.requests.record(tx, request, effect.answer, shard.clockMicros);
  return effect;
}
