import type { GroupId } from "#proto";
import { Violation } from "../violation.ts";

/** A leader's timestamp must come from its node's clock, never from the timestamps of entries (R25). */
export function checkTimestamp(group: GroupId, node: string, stampMicros: number, wallMicros: number): void {
  if (stampMicros === wallMicros) return;
  const offMs = Math.round((stampMicros - wallMicros) / 1000);
  throw new Violation(
    "leader timestamps",
    `group ${group}: a timestamp of ${node} is ${offMs} ms off its own clock (R25)`,
  );
}
