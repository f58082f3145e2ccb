import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, fstatSync, openSync, readSync } from "node:fs";
import type { Writable } from "node:stream";

export interface NodeProcessOptions {
  readonly name: string;
  /** Program and arguments. */
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Receives stdout and stderr directly, so that a suspended or dead supervisor cannot block the node. */
  readonly logPath: string;
  readonly onExit: (exit: NodeExit) => void;
}

export interface NodeExit {
  readonly name: string;
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  readonly livedMs: number;
  /** Its last error messages, at most three lines. */
  readonly lastErrors: readonly string[];
}

/** The file descriptor of a node's stop pipe. */
export const stopFd = 3;

/**
 * One node process. It has its own process group, so Ctrl-C reaches only the supervisor. It stops on any data in its
 * stop pipe, or when the pipe closes because the supervisor has died (R35).
 */
export class NodeProcess {
  readonly #options: NodeProcessOptions;
  #child: ChildProcess | undefined;
  #exited: Promise<void> = Promise.resolve();

  constructor(options: NodeProcessOptions) {
    this.#options = options;
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  start(): void {
    const { command, environment, logPath, name, onExit } = this.#options;
    const log = openSync(logPath, "a");
    const logStart = fstatSync(log).size;
    const startedMs = performance.now();
    const [program = "", ...args] = command;
    const child = spawn(program, args, {
      detached: true,
      env: environment,
      stdio: ["ignore", log, log, "pipe"],
    });
    closeSync(log);
    this.#child = child;
    // The pipe breaks if the node dies during shutdown. The exit event reports that.
    this.#stopPipe(child)?.on("error", () => {});
    this.#exited = new Promise((resolve) => {
      let hasExited = false;
      const end = (code: number | null, signal: NodeJS.Signals | null, errors: readonly string[]): void => {
        if (hasExited) return;
        hasExited = true;
        this.#child = undefined;
        resolve();
        onExit({ name, code, signal, livedMs: performance.now() - startedMs, lastErrors: errors });
      };
      child.once("exit", (code, signal) => end(code, signal, lastErrors(logPath, logStart)));
      child.once("error", (error) => end(1, null, [error.message]));
    });
  }

  /** Stops the node without leader transfer, and kills it after `limitMs`. Resolves when it has exited. */
  async stop(limitMs: number): Promise<void> {
    const child = this.#child;
    if (child === undefined) return;
    this.#stopPipe(child)?.end("stop\n");
    const timer = setTimeout(() => child.kill("SIGKILL"), limitMs);
    await this.#exited;
    clearTimeout(timer);
  }

  kill(): void {
    this.#child?.kill("SIGKILL");
  }

  #stopPipe(child: ChildProcess): Writable | undefined {
    const pipe = child.stdio[stopFd];
    return pipe !== null && pipe !== undefined && "write" in pipe ? pipe : undefined;
  }
}

const tailBytes = 8192;

/** The `kvorum:` messages at the end of the log or, after a crash, the last lines that are not JSON. */
function lastErrors(path: string, from: number): readonly string[] {
  const file = openSync(path, "r");
  try {
    const { size } = fstatSync(file);
    const start = Math.max(from, size - tailBytes);
    const tail = Buffer.alloc(Math.max(0, size - start));
    readSync(file, tail, 0, tail.length, start);
    const lines = tail
      .toString()
      .split("\n")
      .filter((line) => line.trim() !== "" && !line.startsWith("{"));
    const messages = lines.filter((line) => line.startsWith("kvorum: "));
    return (messages.length > 0 ? messages : lines).slice(-3);
  } finally {
    closeSync(file);
  }
}
