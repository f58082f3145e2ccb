import { type FirstHistory, firstHistory } from "#node/config";
import * as set from "./flags.ts";
import type { Values } from "./setting.ts";

/** The key history that the settings give a new cluster. */
export function firstHistoryOf(values: Values): FirstHistory {
  return firstHistory({
    historyMs: values.get(set.bootstrapHistory),
    prefersHistory: values.get(set.preferHistory),
  });
}
