import { fileKey, type Setting, type Values } from "./args/setting.ts";
import type { ExitCode } from "./exit-codes.ts";

/** A command's access to the terminal, pipes, files and the clock. */
export interface Io {
  out(text: string | Uint8Array): void;
  err(text: string): void;
  /** Resolves when all output is written. A command that streams output awaits it for backpressure. */
  flushed(): Promise<void>;
  readonly outIsTerminal: boolean;
  /** The present height of the terminal on stdout, if it is known. */
  outRows?(): number | undefined;
  /** Progress goes to stderr, so that stdout holds only results. */
  readonly errIsTerminal: boolean;
  /** The width of the terminal on stderr. */
  readonly errColumns: number;
  /** Monotonic time in milliseconds. */
  nowMs(): number;
  sleep(ms: number): Promise<void>;
  /**
   * Calls `run` at intervals, without keeping the process alive.
   * @returns a function that stops the calls
   */
  every(ms: number, run: () => void): () => void;
  /** Streams a file, or standard input if there is no path. */
  input(path?: string): AsyncIterable<Uint8Array>;
  /**
   * Prompts the user.
   * @returns undefined if stdin is not a terminal
   */
  ask(question: string): Promise<string | undefined>;
  readFile(path: string): Promise<Uint8Array>;
  /** Calls `run` on every SIGINT, SIGTERM and SIGHUP. */
  onStop(run: () => void): void;
  /**
   * Treats all further output as a log, which drops lines instead of waiting for a slow reader (R41). For a
   * command that runs until it is stopped.
   */
  useAsLog?(): void;
  /** Collects garbage sooner, so that the memory of a long stream stays near its live size. */
  limitHeapGrowth?(): Promise<void>;
  /** For a command that runs for long, and does the same little work again and again. */
  keepCodeOptimised?(): Promise<void>;
}

/** The input of a command. */
export interface Context {
  readonly values: Values;
  /** Positional arguments. Omitted optional ones are missing at the end. */
  readonly args: readonly string[];
  /** The arguments after `--`, if the command takes a program to run. */
  readonly passed: readonly string[];
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly io: Io;
  /** All commands, for `kvorum completion`. */
  readonly commands: readonly Command[];
}

/**
 * Runs a command.
 * @returns one of `exitCodes`, or the exit code of a program that the command ran
 */
export type Run = (context: Context) => Promise<ExitCode | number>;

export interface Command {
  readonly name: string;
  readonly summary: string;
  /** Positional arguments as the help shows them: `<key>` is required, `[value]` is optional. */
  readonly args: readonly string[];
  /** The subcommands that the first argument may name. */
  readonly actions?: readonly string[];
  /** The most common uses, for the help. */
  readonly examples: readonly string[];
  /** Takes `-- CMD…`, or with `always` requires it. */
  readonly passes?: true | "always";
  readonly settings: readonly Setting<unknown>[];
  /**
   * The settings that decide what the command deletes or overwrites. It rejects two different values for one
   * of them.
   */
  readonly targets?: readonly Setting<unknown>[];
  /** Loads the command's code on demand, so that no command pays for loading the others. */
  readonly load: () => Promise<Run>;
}

/** The keys that a config file may have. Commands share one file, so each accepts the keys of the others. */
export function allFileKeys(commands: readonly Command[]): readonly string[] {
  return commands.flatMap((command) => command.settings.map(({ flag }) => fileKey(flag)));
}
