import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import type { Context, Io } from "../../command.ts";
import { shellExitCode } from "../../machine/exit-status.ts";
import { isGroupRunning } from "../../machine/process-groups.ts";
import { plainText } from "../../output/values.ts";
import { sameSignalMs } from "../../stop-signals.ts";

/** The signals that are forwarded to the group, which has no controlling terminal to receive them from. */
const forwarded = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT", "SIGWINCH"] as const;
/** The polls for children that outlive the command back off between these intervals. */
const pollMsMin = 10;
const pollMsMax = 1_000;
/** The exit codes of a shell for a command that cannot start. */
const notExecutable = 126;
const notFound = 127;

/**
 * Reads the id of a group, and kills the group if its input ends before a second line. The input ends when
 * this process exits, even by `kill -9`.
 */
const watchdogScript = 'read -r group && ! read -r _ && kill -9 "-$group"';

/**
 * Runs one command in a process group of its own, so that a signal also reaches its children. The group never
 * outlives this process. Until `close`, this process forwards signals to the group instead of ending.
 */
export class ProcessGroup {
  readonly #io: Io;
  /** Set only while the group runs, because its id may be reused afterwards. */
  #id: number | undefined;
  #interruptedMs = Number.NEGATIVE_INFINITY;

  constructor(io: Io) {
    this.#io = io;
    for (const signal of forwarded) process.on(signal, this.#forward);
    process.on("SIGTSTP", this.#rejectSuspension);
  }

  /**
   * Resolves when the command and all other processes of its group have exited.
   * @returns the command's exit code, as a shell reports it
   */
  async run([program = "", ...args]: readonly string[], env: Context["environment"]): Promise<number> {
    const watchdog = spawn("/bin/sh", ["-c", watchdogScript], {
      detached: true,
      stdio: ["pipe", "ignore", "ignore"],
    });
    watchdog.stdin.on("error", () => {});
    let child: ChildProcess;
    try {
      await once(watchdog, "spawn");
      child = spawn(program, args, { detached: true, stdio: "inherit", env });
      await once(child, "spawn");
    } catch (error) {
      watchdog.stdin.end();
      return this.#reportFailedStart(program, error as NodeJS.ErrnoException);
    }
    this.#id = child.pid;
    watchdog.stdin.write(`${child.pid}\n`);
    const exitCode = await exitCodeOf(child);
    await this.#untilChildrenHaveExited(program);
    this.#id = undefined;
    await new Promise<void>((resolve) => watchdog.stdin.end("\n", resolve));
    return exitCode;
  }

  /** Signals every process of the group. Does nothing unless it runs. */
  signal(signal: NodeJS.Signals): void {
    if (this.#id === undefined) return;
    try {
      process.kill(-this.#id, signal);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code !== "ESRCH") this.#io.err(`kvorum: cannot send ${signal} to the command: ${code}\n`);
    }
  }

  close(): void {
    for (const signal of forwarded) process.off(signal, this.#forward);
    process.off("SIGTSTP", this.#rejectSuspension);
  }

  /** One Ctrl-C may arrive twice, and many programs skip their clean-up after a second one. */
  readonly #forward = (signal: NodeJS.Signals): void => {
    if (signal === "SIGINT") {
      if (this.#io.nowMs() - this.#interruptedMs <= sameSignalMs) return;
      this.#interruptedMs = this.#io.nowMs();
    }
    this.signal(signal);
  };

  /** Ctrl-Z would stop the renewals, but not the command. */
  readonly #rejectSuspension = (): void => {
    this.#io.err("kvorum: a command that holds a lock cannot be suspended\n");
  };

  async #untilChildrenHaveExited(program: string): Promise<void> {
    let hasReported = false;
    for (let pollMs = pollMsMin; this.#id !== undefined && isGroupRunning(this.#id); ) {
      if (pollMs === pollMsMax && !hasReported) {
        this.#io.err(`kvorum: ${plainText(program)} has exited; waiting for its process group ${this.#id}\n`);
        hasReported = true;
      }
      await this.#io.sleep(pollMs);
      pollMs = Math.min(2 * pollMs, pollMsMax);
    }
  }

  /** @returns the exit code */
  #reportFailedStart(program: string, { code, path = program }: NodeJS.ErrnoException): number {
    const why = code === "ENOENT" ? "not found" : code === "EACCES" ? "permission denied" : code;
    this.#io.err(`kvorum: cannot start ${plainText(path)}: ${why}\n`);
    return code === "ENOENT" ? notFound : notExecutable;
  }
}

function exitCodeOf(child: ChildProcess): Promise<number> {
  return new Promise((resolve) => {
    child.once("exit", (code, signal) => resolve(shellExitCode(code, signal)));
  });
}
