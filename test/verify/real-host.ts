import { spawn, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { delimiter, dirname, resolve } from "node:path";
import process from "node:process";
import { cryptoRandom } from "#runtime";
import { root } from "../support/launcher/root.ts";
import type { Checkout, Host } from "./host.ts";
import { runContained } from "./processes.ts";

/** @param interruption - aborts when the user stops the run */
export function realHost(interruption: AbortSignal): Host {
  const environment: NodeJS.ProcessEnv = { ...process.env, NO_COLOR: "1" };
  return {
    cores: availableParallelism(),
    isRoot: process.getuid?.() === 0,
    isInterrupted: () => interruption.aborted,
    nowMs: () => performance.now(),
    // Above the seeds that tests use, and within the 32 bits of the simulator's watchdog.
    freshSeed: () => 1_000_000 + cryptoRandom().below(1_000_000_000),
    checkout,
    run: (command) => runContained(command, { environment, interruption }),
    runInTerminal: ([program = "", ...args]) =>
      new Promise((done) => {
        const child = spawn(program, args, { cwd: root, stdio: "inherit" });
        child.once("error", () => done()).once("exit", () => done());
      }),
    addToPath(folder) {
      environment["PATH"] = `${folder}${delimiter}${environment["PATH"]}`;
    },
    read: (path) => (existsSync(resolve(root, path)) ? readFileSync(resolve(root, path), "utf8") : undefined),
    write(path, text) {
      const target = resolve(root, path);
      mkdirSync(dirname(target), { recursive: true });
      writeFileSync(`${target}.${process.pid}`, text);
      renameSync(`${target}.${process.pid}`, target);
    },
    say: (text) => void process.stdout.write(`${text}\n`),
  };
}

/** Sources without a repository never count as clean, so that no result is kept for them. */
function checkout(): Checkout {
  const git = (...args: string[]): string | undefined => {
    const { status, stdout } = spawnSync("git", args, { cwd: root, encoding: "utf8" });
    return status === 0 ? stdout.trim() : undefined;
  };
  const commit = git("rev-parse", "HEAD");
  if (commit === undefined) return { commit: "unknown", isClean: false };
  return { commit, isClean: git("--no-optional-locks", "status", "--porcelain", "-unormal") === "" };
}
