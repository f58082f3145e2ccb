import { clientSettings } from "../../args/flags.ts";
import type { Command } from "../../command.ts";
import { rebuildAt, replaceRebuild, storeSettings, whileUnfinished } from "./flags.ts";

export const rebuildCommands: readonly Command[] = [
  {
    name: "rebuild",
    summary:
      "Bring back a lost cluster in a new one, with its settings and tokens, and then open it to clients",
    args: ["<dir|file|url|->"],
    examples: ["kvorum rebuild s3://backups/prod", "kvorum rebuild /archive --at 2026-11-21T09:30:00Z"],
    settings: [rebuildAt, replaceRebuild, ...storeSettings, ...clientSettings],
    targets: [rebuildAt, replaceRebuild],
    load: async () => (await import("./rebuild.ts")).rebuild,
  },
  {
    name: "open",
    summary: "Open a cluster that was created with --start-closed, without a rebuild",
    args: [],
    examples: ["kvorum open"],
    settings: [whileUnfinished, ...clientSettings],
    load: async () => (await import("./rebuild.ts")).open,
  },
];
