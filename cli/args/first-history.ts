import * as set from "./flags.ts";
import type { Values } from "./setting.ts";

/** The key history of a new cluster. Both fields are absent for none. */
export interface FirstHistory {
  /** The window of the keyspace `default`. */
  readonly historyMs?: number;
  /** New keyspaces inherit the window of `default` (ADR 71). */
  readonly prefersHistory?: true;
}

const preferredHistoryMs = 24 * 3_600_000;

/** `--history` takes precedence over a preference for history, also if it is `off`. */
export function firstHistoryOf(
  values: Values,
  prefersHistory: boolean = values.get(set.preferHistory, false),
): FirstHistory {
  const historyMs = values.get(set.bootstrapHistory, prefersHistory ? preferredHistoryMs : 0);
  if (historyMs === 0) return {};
  return prefersHistory ? { historyMs, prefersHistory } : { historyMs };
}
