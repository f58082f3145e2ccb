import { parseArgs } from "node:util";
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
 * Parses a command line.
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
  for (const token of tokensOf(command, words)) {
    const word = words[token.index] ?? "";
    if (token.kind === "option-terminator" && command.passes) {
      passed = words.slice(token.index + 1);
      break;
    }
    if (token.kind === "positional") args.push(word);
    if (token.kind !== "option") continue;
    if (isHelp(word)) return { kind: "help", command };
    const [flag, text] = readFlag(command, token, words);
    flags.set(flag, [...(flags.get(flag) ?? []), text]);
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

/** Strict mode would reject a value that starts with a dash, and its errors would repeat a password. */
function tokensOf({ settings }: Command, words: readonly string[]) {
  const withValue = settings.filter(({ value }) => value !== undefined);
  const options = Object.fromEntries(withValue.map(({ flag }) => [flag, { type: "string" } as const]));
  // `-5` is an argument, but would be parsed as a short flag. The caller finds each word by its index.
  const args = words.map((word) => (/^-\d/.test(word) ? "number" : word));
  return parseArgs({ args, options, strict: false, tokens: true }).tokens;
}

/** Reads `--flag VALUE`, `--flag=VALUE`, `--switch` or `--no-switch`. */
function readFlag(
  { name, settings }: Command,
  token: Extract<ReturnType<typeof tokensOf>[number], { kind: "option" }>,
  words: readonly string[],
): [flag: string, text: string] {
  const [word = "", next] = words.slice(token.index);
  const flag = token.rawName.replace(/^--(?:no-)?/, "");
  const isNegated = token.rawName.startsWith("--no-");
  const setting = settings.find((each) => each.flag === flag);
  if (setting === undefined || (isNegated && (setting.value !== undefined || token.inlineValue)))
    throw new UsageError(`${name}: unknown flag ${withoutPassword(word)}: see kvorum ${name} --help`);
  if (token.inlineValue) return [flag, token.value];
  if (setting.value === undefined) return [flag, String(!isNegated)];
  if (next === undefined) throw new UsageError(`${name}: --${flag} needs a value: ${setting.value}`);
  // In `--id $UNSET --if-absent`, the shell drops the value, and the next flag would be lost in its place.
  const nextFlag = /^--(?:no-)?([^=]+)/.exec(next)?.[1];
  if (settings.some((each) => each.flag === nextFlag))
    throw new UsageError(
      `${name}: --${flag} needs a value, but the flag --${nextFlag} follows; if that is the value, join them with =`,
    );
  return [flag, next];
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
