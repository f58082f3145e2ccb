/** R82: a standby that is not loading holds a state of its source. @module */
import type { ApiType } from "#proto";
import { Violation } from "../violation.ts";
import type { Change } from "./ledger.ts";
import type { Timeline } from "./timeline.ts";

type Position = ApiType<"StandbyPosition">;

const check = "a standby holds a state of its source";

export interface StoredPosition {
  readonly position: Position;
  readonly change: Change;
}

/** Every position that the standby has stored, oldest first. */
export function positionsOf(standby: Timeline): readonly StoredPosition[] {
  return standby
    .internalChangesOf("standby/position")
    .map((change) => ({ position: JSON.parse(change.after?.value ?? "{}"), change }));
}

/**
 * Checks the standby's data when each position was stored, and again just before the next one or at the end.
 * No client may have written to the standby since its promotion.
 * @throws Violation
 */
export function checkStandby(standby: Timeline, source: Timeline, clockErrorMs: number): void {
  const positions = positionsOf(standby);
  for (const [i, { position, change }] of positions.entries()) {
    const next = positions[i + 1];
    if (next !== undefined) checkSuccession(position, next.position);
    const { phase, time, beyond = 0 } = position;
    if (phase === "loading" || time === undefined) continue;
    const first = { micros: change.transaction.micros, serial: change.serial };
    const last = {
      micros: next === undefined ? standby.ledger.clockMicros : next.change.transaction.micros - 1,
      serial: next?.change.serial ?? standby.ledger.changeCount,
    };
    for (const { micros, serial } of [first, last]) {
      // A promotion does not keep the count of the transactions beyond its time.
      const mayBeBeyond = beyond > 0 || phase === "promoted";
      const tolerance = { expiredMs: micros / 1_000 + clockErrorMs, mayBeBeyond };
      const why = source.difference(standby.stateAt(micros, serial), time, tolerance);
      if (why !== undefined) throw new Violation(check, `${JSON.stringify(position)} at ${micros}: ${why}`);
    }
  }
}

function checkSuccession(before: Position, after: Position): void {
  const what = `${JSON.stringify(after)} follows ${JSON.stringify(before)}`;
  if (before.phase === "promoted") throw new Violation("a promotion fences the replayer", what);
  if (before.id !== after.id || before.phase !== "following" || after.phase !== "following") return;
  const order = (after.time ?? 0) - (before.time ?? 0) || (after.beyond ?? 0) - (before.beyond ?? 0);
  if (order < 0) throw new Violation("a standby's position never moves back", what);
}
