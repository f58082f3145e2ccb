import { type ChildProcess, fork, type StdioOptions, spawn } from "node:child_process";
import { once } from "node:events";
import { write } from "node:fs";
import { extname } from "node:path";
import { fileURLToPath } from "node:url";
import type { Context, Io } from "../../command.ts";
import { exitCodeOf } from "../../machine/exit-status.ts";
import { isSessionRunning, signalSession } from "../../machine/process-sessions.ts";
import { plainText } from "../../output/values.ts";
import { sameSignalMs } from "../../stop-signals.ts";
import type { StartReport } from "./starter.ts";

/** The signals that are forwarded to the session, which has no controlling terminal to receive them from. */
const forwarded = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT", "SIGWINCH"] as const;
/** The polls for children that outlive the command back off between these intervals. */
const pollMsMin = 10;
const pollMsMax = 1_000;
/** The exit codes of a shell for a command that cannot start. */
const notExecutable = 126;
const notFound = 127;

/**
 * Reads the id of a session, and kills its groups if its input ends before a second line. The input ends when
 * this process exits, even by `kill -9`, but not before the starter has written the id. The last line of a
 * file `stat` has the state, the parent, the group and the session after the program's name.
 */
const watchdogScript = `read -r session && ! read -r _ || exit
kill -9 "-$session"
while :; do
  found=
  for file in /proc/[0-9]*/stat; do
    stat=
    while read -r line; do stat=$line; done < "$file"
    set -- \${stat##*)}
    [ "$4" = "$session" ] && [ "$3" -gt 1 ] && kill -9 "-$3" && [ "$1" != Z ] && found=1
  done
  [ "$found" ] || exit
  sleep 0.1
done`;
const starterPath = fileURLToPath(new URL(`starter${extname(import.meta.url)}`, import.meta.url));

/** An ended session receives no signal, because its id may be reused. */
type State =
  | { readonly kind: "starting"; readonly signals: Set<NodeJS.Signals> }
  | { readonly kind: "running"; readonly id: number }
  | { readonly kind: "ended" };

/**
 * Runs one command in a session of its own, so that a signal also reaches its children, even those in another
 * process group, as under `timeout`. The session never outlives this process. Until `close`, this process
 * forwards signals to the session instead of ending.
 */
export class CommandSession {
  readonly #io: Io;
  #state: State = { kind: "starting", signals: new Set() };
  /** Settles when the messages so far are written. */
  #reported: Promise<unknown> = Promise.resolve();
  #interruptedMs = Number.NEGATIVE_INFINITY;

  constructor(io: Io) {
    this.#io = io;
    for (const signal of forwarded) process.on(signal, this.#forward);
    process.on("SIGTSTP", this.#rejectSuspension);
  }

  /**
   * Resolves when the command and all other processes of its session have exited.
   * @returns the command's exit code, as a shell reports it
   */
  async run([program = "", ...args]: readonly string[], env: Context["environment"]): Promise<number> {
    const watchdog = spawn("/bin/sh", ["-c", watchdogScript], {
      detached: true,
      stdio: ["pipe", "ignore", "ignore"],
    });
    const watchdogExit = exitCodeOf(watchdog);
    watchdog.stdin.on("error", () => {});
    let starter: ChildProcess;
    try {
      await once(watchdog, "spawn");
      const stdio: StdioOptions = ["inherit", "inherit", "inherit", watchdog.stdin, "ipc"];
      starter = fork(starterPath, [program, ...args], { detached: true, stdio, env });
      await once(starter, "spawn");
    } catch (error) {
      watchdog.stdin.end();
      const { code, path = program } = error as NodeJS.ErrnoException;
      return this.#reportFailedStart(path, code);
    }
    const exitCode = exitCodeOf(starter);
    const report = await reportOf(starter);
    if (report?.kind !== "started") {
      this.#state = { kind: "ended" };
      watchdog.stdin.end();
      // A starter that was killed may have started the session, which must end before the lock is released.
      await watchdogExit;
      return report === undefined ? exitCode : this.#reportFailedStart(program, report.code);
    }
    this.#setRunning(report.session);
    await exitCode;
    await this.#untilChildrenHaveExited(program, report.session);
    this.#state = { kind: "ended" };
    await new Promise<void>((resolve) => watchdog.stdin.end("\n", resolve));
    return exitCode;
  }

  /** Signals every process of the session. One that is still starting receives the signal once it runs. */
  signal(signal: NodeJS.Signals): void {
    if (this.#state.kind === "starting") this.#state.signals.add(signal);
    if (this.#state.kind !== "running") return;
    const code = signalSession(this.#state.id, signal);
    if (code !== undefined) this.report(`cannot send ${signal} to the command: ${code}`);
  }

  /**
   * Writes a message to standard error in another thread. The command shares that stream, and may have filled
   * its pipe. A blocked write would stop the renewals and the signals.
   */
  report(message: string): void {
    const written = (): Promise<unknown> =>
      new Promise((resolve) => write(2, `kvorum: ${message}\n`, resolve));
    this.#reported = this.#reported.then(written);
  }

  async close(): Promise<void> {
    for (const signal of forwarded) process.off(signal, this.#forward);
    process.off("SIGTSTP", this.#rejectSuspension);
    await this.#reported;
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
    this.report("a command that holds a lock cannot be suspended");
  };

  #setRunning(id: number): void {
    const pending = this.#state.kind === "starting" ? this.#state.signals : [];
    this.#state = { kind: "running", id };
    for (const signal of pending) this.signal(signal);
  }

  async #untilChildrenHaveExited(program: string, id: number): Promise<void> {
    let hasReported = false;
    for (let pollMs = pollMsMin; isSessionRunning(id);) {
      if (pollMs === pollMsMax && !hasReported) {
        this.report(`${plainText(program)} has exited; waiting for the other processes of its session ${id}`);
        hasReported = true;
      }
      await this.#io.sleep(pollMs);
      pollMs = Math.min(2 * pollMs, pollMsMax);
    }
  }

  /** @returns the exit code */
  #reportFailedStart(path: string, code: string | undefined): number {
    const why = code === "ENOENT" ? "not found" : code === "EACCES" ? "permission denied" : code;
    this.#io.err(`kvorum: cannot start ${plainText(path)}: ${why}\n`);
    return code === "ENOENT" ? notFound : notExecutable;
  }
}

/** @returns undefined if the starter exits without a report */
function reportOf(starter: ChildProcess): Promise<StartReport | undefined> {
  return new Promise((resolve) => {
    starter.once("message", (report) => resolve(report as StartReport));
    starter.once("disconnect", () => resolve(undefined));
  });
}
