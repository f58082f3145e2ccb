/**
 * Runs a command so that nothing of it remains. The launcher puts every server in a process group of its own,
 * so a signal to the command's group does not reach them. Each command therefore gets its own `TMPDIR`, which
 * its descendants inherit and by which they are found. Outside Linux only the group is stopped.
 * @module
 */
import { spawn, spawnSync } from "node:child_process";
import * as fs from "node:fs";
import { constants, tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import process from "node:process";
import { killAll, processesNaming } from "../support/launcher/processes.ts";
import { root } from "../support/launcher/root.ts";
import type { Command, Outcome } from "./host.ts";

export interface ContainOptions {
  readonly environment: NodeJS.ProcessEnv;
  readonly interruption: AbortSignal;
  /** The time between SIGTERM and SIGKILL, in which a command removes its namespaces and saves its logs. */
  readonly graceMs?: number;
}

export async function runContained(
  { argv, limitMs, log }: Command,
  { environment, interruption, graceMs = 30_000 }: ContainOptions,
): Promise<Outcome> {
  if (interruption.aborted) return { end: "interrupted" };
  const logPath = resolve(root, log);
  fs.mkdirSync(dirname(logPath), { recursive: true });
  fs.appendFileSync(logPath, `$ ${argv.join(" ")}\n`);
  const outputStart = fs.statSync(logPath).size;
  const folder = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), "kvorum-verify-")));
  // Some checks run programs as another user.
  fs.chmodSync(folder, 0o755);

  const [program = "", ...args] = argv;
  const file = fs.openSync(logPath, "a");
  const env = { ...environment, TMPDIR: folder };
  const child = spawn(program, args, { cwd: root, env, detached: true, stdio: ["ignore", file, file] });
  fs.closeSync(file);

  let stoppedAs: "timed-out" | "interrupted" | undefined;
  let timer = setTimeout(() => stop("timed-out"), limitMs);
  const stop = (why: "timed-out" | "interrupted"): void => {
    if (stoppedAs !== undefined) return;
    stoppedAs = why;
    signalGroup(child.pid, "SIGTERM");
    clearTimeout(timer);
    timer = setTimeout(() => signalGroup(child.pid, "SIGKILL"), graceMs);
  };
  const onInterruption = (): void => stop("interrupted");
  interruption.addEventListener("abort", onInterruption);
  const code = await new Promise<number>((done) => {
    child.once("exit", (status, signal) => done(status ?? 128 + constants.signals[signal ?? "SIGKILL"]));
    child.once("error", (error) => {
      fs.appendFileSync(logPath, `${error.message}\n`);
      done(127);
    });
  });
  clearTimeout(timer);
  interruption.removeEventListener("abort", onInterruption);

  signalGroup(child.pid, "SIGKILL");
  await removeRemains(folder).catch((error: unknown) => {
    process.stderr.write(`${folder} could not be removed: ${error}\n`);
  });
  if (stoppedAs !== undefined) return { end: stoppedAs };
  return { end: "exited", code, output: fs.readFileSync(logPath).subarray(outputStart).toString() };
}

function signalGroup(pid: number | undefined, signal: NodeJS.Signals): void {
  try {
    if (pid !== undefined) process.kill(-pid, signal);
  } catch {
    // The group has no process left.
  }
}

/** Kills the processes that belong to the folder, unmounts the volumes in it, and deletes it. */
async function removeRemains(folder: string): Promise<void> {
  // A process may fork between the search and the signal.
  for (let pids = processesOf(folder); pids.length > 0; pids = processesOf(folder)) await killAll(pids);
  const mounts = readProc("mounts")
    .split("\n")
    .map((line) => line.split(" ")[1] ?? "");
  for (const path of mounts.reverse()) if (path.startsWith(`${folder}/`)) spawnSync("umount", ["-l", path]);
  fs.rmSync(folder, { recursive: true, force: true });
}

/** The command line finds a process that has overwritten its environment, as PostgreSQL does. */
function processesOf(folder: string): number[] {
  const all = fs.existsSync("/proc") ? fs.readdirSync("/proc").filter((name) => /^\d+$/.test(name)) : [];
  const heirs = all.filter((pid) => readProc(`${pid}/environ`).includes(`TMPDIR=${folder}`));
  return [...heirs.map(Number), ...processesNaming(folder).map(({ pid }) => pid)];
}

/** @returns an empty text if the process has ended or belongs to another user */
function readProc(path: string): string {
  try {
    return fs.readFileSync(join("/proc", path), "utf8");
  } catch {
    return "";
  }
}
