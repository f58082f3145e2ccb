/** The command reference, from the table of commands that also produces `--help`. @module */
import { clientSettings } from "../../cli/args/flags.ts";
import type { Setting } from "../../cli/args/setting.ts";
import type { Command } from "../../cli/command.ts";
import { commands } from "../../cli/commands/catalog.ts";
import { exitCodes } from "../../cli/exit-codes.ts";
import { flagText, usageOf } from "../../cli/output/help.ts";
import { anchorOf, code, codeList, page, plain, table } from "./markdown.ts";

const exitMeanings: Readonly<Record<keyof typeof exitCodes, string>> = {
  ok: "Success.",
  failed: "The command failed or was rejected.",
  usage: "A flag, argument, variable or config file is invalid.",
  notFound: "The key or resource does not exist.",
  condition: "A condition did not hold.",
  unavailable: "The cluster was unavailable or timed out, and nothing was applied.",
  unknown: "The write may or may not have been applied.",
  skipped: "An undo has finished, but has skipped keys.",
};

/** The commands whose flags the configuration reference lists. */
export const serverCommands: readonly Command[] = commands.filter(({ name }) =>
  ["node", "router", "dev"].includes(name),
);

export function cliPage(): string {
  const link = (name: string): string => `[${code(name)}](#${anchorOf(`kvorum ${name}`)})`;
  return page("Command reference", [
    "Every flag can also be set by an [environment variable or a config file](configuration.md#sources). " +
      "In a checkout, run `npm run kvorum --` in place of `kvorum`.",
    table(
      ["command", "purpose"],
      commands.map(({ name, summary }) => [link(name), plain(summary)]),
    ),
    "## Exit codes",
    table(
      ["code", "meaning"],
      (Object.keys(exitCodes) as (keyof typeof exitCodes)[]).map((name) => [
        String(exitCodes[name]),
        exitMeanings[name],
      ]),
    ),
    "`kvorum lock` exits with the code of its command, and has [codes of its own](../guides/recipes.md#run-a-command-under-a-lock).",
    "## Client flags",
    "Every command that connects to a cluster takes these flags.",
    flagTable(clientSettings),
    "## Commands",
    ...commands.flatMap(commandSection),
  ]);
}

function commandSection(command: Command): string[] {
  const { name, summary, actions, examples } = command;
  return [
    `### kvorum ${name}`,
    `${plain(summary)}. Usage: ${code(usageOf(command))}${actions ? `. Actions: ${codeList(actions)}` : ""}.`,
    ...flagBlocks(command),
    ["```sh", ...examples, "```"].join("\n"),
  ];
}

function flagBlocks(command: Command): string[] {
  if (serverCommands.includes(command))
    return [`Its flags are in the [configuration reference](configuration.md#server-flags).`];
  const { settings } = command;
  if (!clientSettings.every((setting) => settings.includes(setting))) return [flagTable(settings)];
  const own = settings.filter((setting) => !clientSettings.includes(setting));
  const common = "It takes the [client flags](#client-flags)";
  return own.length === 0 ? [`${common}.`] : [`${common}, and:`, flagTable(own)];
}

export function flagTable(settings: readonly Setting<unknown>[]): string {
  return table(
    ["flag", "description"],
    settings.map((setting) => [code(flagText(setting)), plain(setting.help)]),
  );
}
