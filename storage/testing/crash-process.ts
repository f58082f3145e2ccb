import { type ChildProcess, spawn } from "node:child_process";
import { fileURLToPath } from "node:url";
import type { Opener } from "./crash-child.ts";

const main = fileURLToPath(new URL("./crash-main.ts", import.meta.url));

/** Runs `writeUntilKilled(opener, dir, count)` in a child process, prefixed with the command `wrapper` if one is given. */
export function startCrashChild(
  opener: Opener,
  dir: string,
  count: number,
  wrapper: readonly string[] = [],
): ChildProcess {
  // Node 20 cannot run TypeScript, so vite, a dependency of vitest, loads it. The work runs during the module's
  // evaluation, because it may need dynamic imports.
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
