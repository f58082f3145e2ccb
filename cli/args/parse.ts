import type { Command } from "../command.ts";
import { type FlagTexts, UsageError } from "./setting.ts";

/** What somebody asked for. */
export type Wish =
  | { readonly kind: "version" }
  /** Of one command, or of all. */
  | { readonly kind: "help"; readonly command?: Command }
  | {
      readonly kind: "run";
      readonly command: Command;
      readonly args: readonly string[];
      readonly flags: FlagTexts;
      /** What stood behind `--`, of commands that take it. */
      readonly passed: readonly string[];
    };

/**
 * Reads a command line: our own few lines, as any library for it takes longer to load than `kvorum get` to run.
 * @throws UsageError that names what is wrong
 */
export function parseArguments(argv: readonly string[], commands: readonly Command[]): Wish {
  const [name = "", ...words] = argv;
  if (name === "--version") return { kind: "version" };
  if (isHelp(name)) return { kind: "help" };
  // `kvorum help get`, as other commands have it.
  if (name === "help") return parseArguments([...words.slice(0, 1), "--help"], commands);
  const command = commands.find((each) => each.name === name);
  if (command === undefined)
    throw new UsageError(`unknown command ${JSON.stringify(name)}: see kvorum --help`);
  const args: string[] = [];
  const flags = new Map<string, string[]>();
  let passed: readonly string[] = [];
  for (let word = words.shift(); word !== undefined; word = words.shift()) {
    if (word === "--") {
      if (command.passes) passed = words;
      else args.push(...words);
      break;
    }
    if (isHelp(word)) return { kind: "help", command };
    // `-5` is a number, `-` a value.
    if (/^-\D/.test(word)) readFlag(command, word, words, flags);
    else args.push(word);
  }
  checkCount(command, args);
  return { kind: "run", command, args, flags, passed };
}

function isHelp(word: string): boolean {
  return word === "--help" || word === "-h";
}

/** `--flag VALUE`, `--flag=VALUE`, `--switch` or `--no-switch`; its value is taken off `words`. */
function readFlag(
  { name, settings }: Command,
  word: string,
  words: string[],
  flags: Map<string, string[]>,
): void {
  const [, no, flag, joined] = /^--(no-)?([^=]+)(?:=(.*))?$/s.exec(word) ?? [];
  const setting = settings.find((each) => each.flag === flag);
  if (setting === undefined || (no !== undefined && (setting.value !== undefined || joined !== undefined)))
    throw new UsageError(`${name}: unknown flag ${word}: see kvorum ${name} --help`);
  const text = joined ?? (setting.value === undefined ? String(no === undefined) : words.shift());
  if (text === undefined) throw new UsageError(`${name}: --${flag} needs a value: ${setting.value}`);
  flags.set(setting.flag, [...(flags.get(setting.flag) ?? []), text]);
}

function checkCount(command: Command, args: readonly string[]): void {
  const missing = command.args[args.length];
  if (missing?.startsWith("<")) throw new UsageError(`${command.name}: ${missing} is missing`);
  const isOpen = command.args.at(-1)?.includes("...") === true;
  if (args.length > command.args.length && !isOpen) {
    throw new UsageError(`${command.name}: too many arguments: ${args.slice(command.args.length).join(" ")}`);
  }
}
