import type { Command } from "../command.ts";
import { type FlagTexts, UsageError } from "./setting.ts";

export type ParsedArguments =
  | { readonly kind: "version" }
  /** Without `command`: the overview. */
  | { readonly kind: "help"; readonly command?: Command }
  | {
      readonly kind: "run";
      readonly command: Command;
      readonly args: readonly string[];
      readonly flags: FlagTexts;
      /** The arguments after `--`, if the command takes a program to run. */
      readonly passed: readonly string[];
    };

/**
 * Parses a command line. A library for this would take longer to load than `kvorum get` takes to run.
 * @throws UsageError that names the invalid argument
 */
export function parseArguments(argv: readonly string[], commands: readonly Command[]): ParsedArguments {
  const [name = "", ...words] = argv;
  if (name === "--version") return { kind: "version" };
  if (isHelp(name)) return { kind: "help" };
  // `kvorum help get` means `kvorum get --help`.
  if (name === "help") return parseArguments([...words.slice(0, 1), "--help"], commands);
  const command = commands.find((each) => each.name === name);
  if (command === undefined)
    throw new UsageError(`unknown command ${JSON.stringify(withoutPassword(name))}: see kvorum --help`);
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
    // `-5` and `-` are arguments, not flags.
    if (/^-\D/.test(word)) readFlag(command, word, words, flags);
    else args.push(word);
  }
  checkArguments(command, args);
  return { kind: "run", command, args, flags, passed };
}

/** Masks the credentials of a URL in a word that an error repeats. */
export function withoutPassword(word: string): string {
  return word.replace(/:\/\/.*@/s, "://***@");
}

function isHelp(word: string): boolean {
  return word === "--help" || word === "-h";
}

/** Reads `--flag VALUE`, `--flag=VALUE`, `--switch` or `--no-switch`. Takes a separate value from `words`. */
function readFlag(
  { name, settings }: Command,
  word: string,
  words: string[],
  flags: Map<string, string[]>,
): void {
  const [, no, flag, joined] = /^--(no-)?([^=]+)(?:=(.*))?$/s.exec(word) ?? [];
  const setting = settings.find((each) => each.flag === flag);
  if (setting === undefined || (no !== undefined && (setting.value !== undefined || joined !== undefined)))
    throw new UsageError(`${name}: unknown flag ${withoutPassword(word)}: see kvorum ${name} --help`);
  // In `--id $UNSET --if-absent`, the shell drops the value, and the next flag would be lost in its place.
  const next = /^--(?:no-)?([^=]+)/.exec(words[0] ?? "")?.[1];
  if (joined === undefined && setting.value !== undefined && settings.some((each) => each.flag === next))
    throw new UsageError(
      `${name}: --${flag} needs a value, but the flag --${next} follows; if that is the value, join them with =`,
    );
  const text = joined ?? (setting.value === undefined ? String(no === undefined) : words.shift());
  if (text === undefined) throw new UsageError(`${name}: --${flag} needs a value: ${setting.value}`);
  flags.set(setting.flag, [...(flags.get(setting.flag) ?? []), text]);
}

function checkArguments(command: Command, args: readonly string[]): void {
  const missing = command.args[args.length];
  if (missing?.startsWith("<")) throw new UsageError(`${command.name}: ${missing} is missing`);
  const isOpen = command.args.at(-1)?.includes("...") === true;
  const hasExtra = args.length > command.args.length && !isOpen;
  if (hasExtra && command.passes === "always")
    throw new UsageError(`${command.name}: too many arguments: put -- before the command to run`);
  if (hasExtra) throw tooManyArguments(command.name, args.slice(command.args.length));
  for (const [at, arg] of args.entries()) {
    const declared = command.args[at] ?? command.args.at(-1);
    // Only a value can be empty. An empty path would name the working directory.
    if (arg === "" && declared !== "[value]") throw new UsageError(`${command.name}: ${declared} is empty`);
  }
}

/** @param name - the command, with its action if it has one */
export function tooManyArguments(name: string, extra: readonly string[]): UsageError {
  const listed = extra.map(withoutPassword).join(" ");
  return new UsageError(`${name}: too many arguments: ${listed}: see kvorum ${name} --help`);
}
