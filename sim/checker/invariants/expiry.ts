import { partsOf } from "../effects.ts";
import { describeOperation, type History } from "../history.ts";
import type { Clocks } from "../register.ts";
import { Violation } from "../violation.ts";

const lateMsMax = 1_000;

/** No request that starts over a second after a key's expiry finds it, at any consistency level (R26). */
export function checkExpiry({ operations }: Pick<History, "operations">, { zeroMs, offMsMax }: Clocks): void {
  for (const operation of operations) {
    if (operation.response === undefined) continue;
    for (const { observed } of partsOf(operation, operation.response)) {
      if (observed?.kind !== "found" && observed?.kind !== "counted") continue;
      const lateMs = operation.called.ms + zeroMs - (observed.expiresMs ?? Number.POSITIVE_INFINITY);
      if (lateMs <= lateMsMax + offMsMax) continue;
      const detail = `found ${Math.round(lateMs)} ms after its expiry: ${describeOperation(operation)}`;
      throw new Violation("keys expire within a second", detail);
    }
  }
}
