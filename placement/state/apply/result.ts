import type { CommandResult } from "../commands.ts";
import type { NewEvent } from "../events.ts";

/** The result of one command and the events that it caused. */
export interface Applied {
  readonly result: CommandResult;
  readonly events: readonly NewEvent[];
}

export function done(value = 0, ...events: readonly NewEvent[]): Applied {
  return { result: { ok: true, value }, events };
}

export function rejected(detail: string): Applied {
  return { result: { ok: false, detail }, events: [] };
}

export const nameRule = "1 to 63 characters from a-z, 0-9, _ and -, starting with a letter or digit";
