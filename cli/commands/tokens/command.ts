import { clientSettings } from "../../args/flags.ts";
import type { Command } from "../../command.ts";
import { tokenSettings } from "./flags.ts";

export const tokensCommand: Command = {
  name: "tokens",
  summary: "List, create, change, rotate or revoke stored tokens",
  args: ["[action]", "[name]"],
  examples: [
    "kvorum tokens",
    "kvorum tokens create billing --grant write@default:billing/ --ttl 90d",
    "kvorum tokens set billing --requests-per-s 500",
    "kvorum tokens rotate billing --overlap 1h",
    "kvorum tokens revoke billing",
  ],
  actions: ["list", "create", "show", "set", "rotate", "revoke"],
  settings: [...tokenSettings, ...clientSettings],
  load: async () => (await import("./tokens.ts")).tokens,
};
