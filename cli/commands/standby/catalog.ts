import { clientSettings } from "../../args/flags.ts";
import type { Command } from "../../command.ts";
import { encryptionKeyFile, s3Addressing } from "../backup/flags.ts";
import { archiveSource, confirmed, drainUntil, whileLoading } from "./flags.ts";

export const standbyCommands: readonly Command[] = [
  {
    name: "standby",
    summary: "Show a standby's position, lag and last contact, or make this cluster reject writes",
    args: ["[action]"],
    examples: ["kvorum standby", "kvorum standby enter    # on the primary, before a planned switch"],
    actions: ["enter"],
    settings: [confirmed, ...clientSettings],
    load: async () => (await import("./commands.ts")).standby,
  },
  {
    name: "promote",
    summary:
      "Make a standby accept writes once its archive has stopped advancing and it has applied all of it",
    args: [],
    examples: ["kvorum promote", "kvorum promote --until 2026-03-01T12:00:01.000000Z --yes"],
    settings: [
      confirmed,
      drainUntil,
      whileLoading,
      archiveSource,
      encryptionKeyFile,
      s3Addressing,
      ...clientSettings,
    ],
    load: async () => (await import("./commands.ts")).promote,
  },
];
