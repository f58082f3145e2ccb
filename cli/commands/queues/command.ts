import { dataSettings, keyspace, yes } from "../../args/flags.ts";
import type { Command } from "../../command.ts";
import { all, cursor, limit, prefix } from "./flags.ts";

export const queuesCommand: Command = {
  name: "queues",
  summary: "List queues with their counts, or list, retry or remove the failed jobs of one",
  args: ["[action]", "[queue]", "[id...]"],
  examples: [
    "kvorum queues",
    "kvorum queues show mails --json | jq .waiting",
    "kvorum queues failed mails --limit 20",
    "kvorum queues retry mails welcome-ada",
    "kvorum queues rm mails --all --yes      # only its failed jobs",
  ],
  actions: ["show", "failed", "retry", "rm"],
  passes: false,
  settings: [prefix, limit, cursor, all, yes, ...dataSettings],
  targets: [prefix, all, keyspace],
  load: async () => (await import("./queues.ts")).queues,
};
