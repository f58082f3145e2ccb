import { type ChildProcess, spawn } from "node:child_process";
import { fileURLToPath } from "node:url";
import type { Opener } from "./crash-child.ts";

const main = fileURLToPath(new URL("./crash-main.ts", import.meta.url));

/** Starts `writeUntilKilled(opener, dir, count)` in a process of its own, under `wrapper` where one is given. */
export function startCrashChild(
  opener: Opener,
  dir: string,
  count: number,
  wrapper: readonly string[] = [],
): ChildProcess {
  // Node 20 runs no TypeScript by itself; vite, which vitest brings along, loads it.
  // The work is done while the module is loaded, as what it needs may be imported on the way.
  const script = `
    import { runnerImport } from "vite";
    const config = { configFile: false, environments: { inline: { resolve: { conditions: ["source", "node"] } } } };
    await runnerImport(${JSON.stringify(main)}, config);
    process.exit(0);`;
  const command = [
    ...wrapper,
    process.execPath,
    "--input-type=module",
    "-e",
    script,
    opener,
    dir,
    String(count),
  ];
  const [program = "node", ...rest] = command;
  return spawn(program, rest, { stdio: ["ignore", "pipe", "inherit"] });
}
