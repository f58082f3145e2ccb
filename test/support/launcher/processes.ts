import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, openSync, readdirSync, readFileSync } from "node:fs";
import type { Writable } from "node:stream";
import { noAwsLookups } from "../aws-environment.ts";
import { until } from "../wait.ts";

export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

export interface ManagedProcessOptions {
  readonly command: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  /** Receives stderr, and stdout unless `onLine` is given. */
  readonly logPath: string;
  readonly onLine?: (line: string) => void;
  /** Gives the child a stop pipe, so that a node exits when this process does. */
  readonly stopPipe?: boolean;
}

const stopFd = 3;
const stopLimitMs = 15_000;

/** A child process of a test or benchmark, with its output in a log file. */
export class ManagedProcess {
  readonly exited: Promise<Exit>;
  readonly #child: ChildProcess;
  readonly #logPath: string;
  #exit: Exit | undefined;

  constructor(options: ManagedProcessOptions) {
    const { command, environment, logPath, onLine, stopPipe = false } = options;
    const [program = "", ...args] = command;
    const log = openSync(logPath, "a");
    const child = spawn(program, args, {
      // In its own process group the child does not get Ctrl-C, so that the owner can stop it in order.
      detached: true,
      env: { ...cleanEnvironment(), ...(stopPipe ? { KVORUM_STOP_FD: `${stopFd}` } : {}), ...environment },
      stdio: ["ignore", onLine === undefined ? log : "pipe", log, stopPipe ? "pipe" : "ignore"],
    });
    closeSync(log);
    this.#child = child;
    this.#logPath = logPath;
    (child.stdio[stopFd] as Writable | null)?.on("error", () => {});
    if (onLine !== undefined) readLines(child, onLine);
    this.exited = new Promise((resolve, reject) => {
      child.once("error", reject);
      child.once("exit", (code, signal) => {
        this.#exit = { code, signal };
        resolve(this.#exit);
      });
    });
    this.exited.catch(() => {});
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  get exit(): Exit | undefined {
    return this.#exit;
  }

  get running(): boolean {
    return this.#exit === undefined;
  }

  signal(signal: NodeJS.Signals): void {
    if (this.running) this.#child.kill(signal);
  }

  /** The last lines of its log. */
  get logTail(): string {
    return readFileSync(this.#logPath, "utf8").trimEnd().split("\n").slice(-5).join("\n") || "(empty log)";
  }

  /** @throws Error with the end of the log if the process has exited */
  assertAlive(): void {
    if (this.#exit === undefined) return;
    const { signal, code } = this.#exit;
    throw new Error(`the process exited (${signal ?? code}); ${this.#logPath} ends with:\n${this.logTail}`);
  }

  /** @throws Error if the process exits first */
  async untilLogged(pattern: RegExp): Promise<void> {
    const isLogged = (): boolean => pattern.test(readFileSync(this.#logPath, "utf8"));
    await until(`${this.#logPath} matches ${pattern}`, () => !this.running || isLogged());
    this.assertAlive();
  }

  /** Sends SIGTERM, and SIGKILL after 15 s. Resolves once the process has exited. */
  async stop(): Promise<void> {
    this.signal("SIGTERM");
    const timer = setTimeout(() => this.signal("SIGKILL"), stopLimitMs);
    await this.exited.finally(() => clearTimeout(timer));
  }

  /** Sends SIGKILL and resolves once the process has exited. */
  async kill(): Promise<void> {
    this.signal("SIGKILL");
    await this.exited;
  }
}

function readLines(child: ChildProcess, onLine: (line: string) => void): void {
  let rest = "";
  child.stdout?.setEncoding("utf8").on("data", (text: string) => {
    const lines = `${rest}${text}`.split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) onLine(line);
  });
}

/** A minimal environment, without the test runner's variables and without settings for `kvorum`. */
export function cleanEnvironment(): Record<string, string> {
  const kept = ["PATH", "HOME", "TMPDIR", "LANG", "USER"];
  const variables = kept.flatMap((name) => {
    const value = process.env[name];
    return value === undefined ? [] : [[name, value]];
  });
  return { ...Object.fromEntries(variables), ...noAwsLookups };
}

/**
 * This process's environment without the `KVORUM_` variables, which would change the cluster that is
 * measured, and without an AWS account.
 */
export function inheritedEnvironment(): Record<string, string> {
  const variables = Object.entries(process.env).flatMap(([name, value]) =>
    value === undefined || /^(?:KVORUM|AWS)_/.test(name) ? [] : [[name, value]],
  );
  return { ...Object.fromEntries(variables), ...noAwsLookups };
}

export interface Found {
  readonly pid: number;
  readonly command: string;
}

/**
 * Finds the processes whose command line contains `folder`, a test's temporary folder. Those of nodes,
 * `kvorum dev` and nats-server all do. Finds nothing outside Linux.
 */
export function processesNaming(folder: string): readonly Found[] {
  const found: Found[] = [];
  for (const name of readFolder("/proc")) {
    const pid = Number(name);
    if (!Number.isInteger(pid) || pid === process.pid) continue;
    const command = readCommand(pid);
    if (command.includes(folder)) found.push({ pid, command });
  }
  return found;
}

export function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return readState(pid) !== "Z";
  } catch {
    return false;
  }
}

/** Sends SIGKILL to all at once, as in a crash of the machine. Resolves once all have exited. */
export async function killAll(pids: readonly number[]): Promise<void> {
  for (const pid of pids) {
    try {
      process.kill(pid, "SIGKILL");
    } catch {
      // The process has already exited.
    }
  }
  await until("killed processes are gone", () => pids.every((pid) => !isAlive(pid)), { everyMs: 5 });
}

function readCommand(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, "utf8").replaceAll("\0", " ");
  } catch {
    return "";
  }
}

/** The state letter in /proc/PID/stat. A zombie (`Z`) counts as exited. */
function readState(pid: number): string {
  try {
    return /\) (\w)/.exec(readFileSync(`/proc/${pid}/stat`, "utf8"))?.[1] ?? "";
  } catch {
    return "";
  }
}

function readFolder(path: string): readonly string[] {
  try {
    return readdirSync(path);
  } catch {
    return [];
  }
}
