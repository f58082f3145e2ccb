import { preferHistory, preferRange, restart, wait } from "../args/flags.ts";
import { environmentName, type Setting } from "../args/setting.ts";
import type { Command } from "../command.ts";
import { commandGroups } from "./command-groups.ts";

const columnsMax = 100;
/** Switches whose `--no-` form the help must show. */
const onByDefault: readonly unknown[] = [preferRange, preferHistory, restart, wait];

export function overview(commands: readonly Command[]): string {
  const summaries = new Map(commands.map(({ name, summary }) => [name, summary]));
  const width = widthOf([...summaries.keys()]);
  const sections = Object.entries(commandGroups).map(([heading, names]) => {
    const rows = names.map((name) => [name, summaries.get(name) ?? ""] as const);
    return `${heading}:\n${pairs(rows, width)}`;
  });
  return `Usage: kvorum COMMAND [FLAGS]

A sharded, replicated key-value store

${sections.join("\n")}
Run kvorum COMMAND --help for flags and examples, or kvorum --version for the version.
`;
}

export function usageOf({ name, args, passes }: Command): string {
  const program = passes === "always" ? "-- CMD..." : "[-- CMD...]";
  return ["kvorum", name, ...args, "[FLAGS]", ...(passes ? [program] : [])].join(" ");
}

export function helpOf(command: Command): string {
  const { summary, settings, examples } = command;
  return `Usage: ${usageOf(command)}

${summary}

Flags [and their environment variables]:
${pairs(settings.map((setting) => [flagText(setting), `${setting.help} [${environmentName(setting.flag)}]`]))}
Examples:
${examples.map((line) => `  ${line}\n`).join("")}`;
}

export function flagText(setting: Setting<unknown>): string {
  const { flag, value } = setting;
  if (value !== undefined) return `--${flag} ${value}`;
  return onByDefault.includes(setting) ? `--[no-]${flag}` : `--${flag}`;
}

/** Two columns, the second of which is wrapped. */
function pairs(
  rows: readonly (readonly [string, string])[],
  width = widthOf(rows.map(([title]) => title)),
): string {
  const indent = " ".repeat(width + 4);
  return rows
    .map(
      ([title, text]) =>
        `  ${title.padEnd(width)}  ${wrapped(text, columnsMax - indent.length).join(`\n${indent}`)}\n`,
    )
    .join("");
}

function widthOf(titles: readonly string[]): number {
  return Math.max(...titles.map((title) => title.length));
}

function wrapped(text: string, width: number): readonly string[] {
  const lines: string[] = [];
  for (const word of text.split(" ")) {
    const last = lines.at(-1);
    if (last !== undefined && last.length + 1 + word.length <= width) lines.push(`${lines.pop()} ${word}`);
    else lines.push(word);
  }
  return lines;
}
