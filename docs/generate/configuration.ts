/** The configuration reference, from the declarations of the flags and of the cluster settings. @module */
import { describeSettings } from "#proto";
import { natsSettings, tlsSettings } from "../../cli/args/flags.ts";
import { withUnits } from "../../web/logic/settings.ts";
import { flagTable, serverCommands } from "./cli.ts";
import { code, page, table } from "./markdown.ts";

export function configurationPage(): string {
  const shared = (serverCommands[0]?.settings ?? []).filter((setting) =>
    serverCommands.every(({ settings }) => settings.includes(setting)),
  );
  const connection = [...natsSettings, ...tlsSettings];
  return page("Configuration reference", [
    "[Cluster settings](#cluster-settings) apply to the whole cluster and change at run time. " +
      "[Server flags](#server-flags) configure one process at startup.",
    "## Cluster settings",
    "Change them with [`kvorum config set`](../guides/operations.md#change-cluster-settings), which accepts " +
      "the units shown here. The HTTP API takes plain numbers of bytes and milliseconds.",
    settingsTable(),
    "## Sources",
    "Each flag has three sources. The first one that is set wins.",
    table(
      ["source", "example"],
      [
        ["flag", "`--nats-token-file FILE`"],
        ["environment variable", "`KVORUM_NATS_TOKEN_FILE=FILE`"],
        ["key in the JSON file of `--config`", '`"nats_token_file": "FILE"`'],
      ],
    ),
    "Separate the items of a list by commas, or use an array in the file. A file may contain the keys of " +
      "other commands, but an unknown key is an error.",
    "An empty variable counts as unset, unless that would select something else. A command that calls a cluster " +
      "rejects an empty variable for `--url`, `--config`, `--keyspace`, `--at`, `--snapshot`, `--dry-run`, `--plan` " +
      "and `--encryption-key-file`, and for `--token` if the file has one. A command that changes keys also rejects " +
      "it for its own flags. Remove a variable for one command with `env -u NAME`.",
    "If a flag that is not a list is repeated, its last value counts, with a warning. A command that changes keys " +
      "rejects different values for its own flags and for `--keyspace`. Only `--prefix`, `--start`, `--end`, " +
      "`--labels` and `--token` may be empty, and `kvorum del` takes no empty prefix. " +
      "A value that looks like a flag of the command must be joined with `=`, as in `--id=--json`.",
    "## Server flags",
    "`kvorum node`, `kvorum router` and `kvorum dev` all take these flags.",
    flagTable(shared),
    "### NATS and TLS",
    "`kvorum node` and `kvorum router` also take these flags.",
    flagTable(connection),
    ...serverCommands.flatMap(({ name, settings }) => [
      `### kvorum ${name}`,
      flagTable(settings.filter((setting) => ![...shared, ...connection].includes(setting))),
    ]),
  ]);
}

function settingsTable(): string {
  return table(
    ["setting", "default", "valid values", "description"],
    describeSettings().map(({ name, default: value, valid, meaning }) => [
      code(name),
      withUnits(name, value),
      withUnits(name, valid.replace(/^(.* from |one of )/, "")),
      meaning,
    ]),
  );
}
