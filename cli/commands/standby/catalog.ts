import { clientSettings } from "../../args/flags.ts";
import type { Command } from "../../command.ts";
import { confirmed, drainUntil, whileLoading } from "./flags.ts";

export const standbyCommands: readonly Command[] = [
  {
    name: "standby",
    summary: "Show a standby's position and lag, or make this cluster reject writes",
    args: ["[action]"],
    examples: ["kvorum standby", "kvorum standby enter    # on the primary, before a planned switch"],
    actions: ["enter"],
    passes: false,
    settings: [confirmed, ...clientSettings],
    load: async () => (await import("./commands.ts")).standby,
  },
  {
    name: "promote",
    summary: "Make a standby accept writes, and stop its follower",
    args: [],
    examples: ["kvorum promote", "kvorum promote --until 2026-03-01T12:00:01.000000Z --yes"],
    passes: false,
    settings: [confirmed, drainUntil, whileLoading, ...clientSettings],
    load: async () => (await import("./commands.ts")).promote,
  },
];
