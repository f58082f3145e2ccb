import { type ChildProcess, spawn } from "node:child_process";
import { fileURLToPath } from "node:url";
import type { Opener } from "./crash-child.ts";

const main = fileURLToPath(new URL("crash-main.ts", import.meta.url));

/** Runs `writeUntilKilled(opener, dir, count)` in a child process, under the command `wrapper` if given. */
export function startCrashChild(
  opener: Opener,
  dir: string,
  count: number,
  wrapper: readonly string[] = [],
): ChildProcess {
  const command = [...wrapper, process.execPath, "--conditions=source", main, opener, dir, String(count)];
  return spawn(command[0] as string, command.slice(1), { stdio: ["ignore", "pipe", "inherit"] });
}
