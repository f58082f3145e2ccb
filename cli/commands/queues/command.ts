import { dataSettings, keyspace, yes } from "../../args/flags.ts";
import type { Command } from "../../command.ts";
import { all, cursor, limit, prefix } from "./flags.ts";

export const queuesCommand: Command = {
  name: "queues",
  summary: "List, pause and resume queues, and inspect, cancel or retry their jobs",
  args: ["[action]", "[queue]", "[id...]"],
  examples: [
    "kvorum queues",
    "kvorum queues show mails --json | jq .waiting",
    "kvorum queues schedules mails",
    "kvorum queues pause mails               # until: kvorum queues resume mails",
    "kvorum queues get mails welcome-ada",
    "kvorum queues cancel mails welcome-ada  # only a waiting or delayed job",
    "kvorum queues failed mails --limit 20",
    "kvorum queues retry mails welcome-ada",
    "kvorum queues rm mails --all --yes      # only its failed jobs",
  ],
  actions: ["show", "schedules", "pause", "resume", "get", "cancel", "failed", "retry", "rm"],
  settings: [prefix, limit, cursor, all, yes, ...dataSettings],
  targets: [prefix, all, keyspace],
  load: async () => (await import("./queues.ts")).queues,
};
