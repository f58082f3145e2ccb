import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "vite";
import { afterAll, beforeAll } from "vitest";
import type { Opener } from "./crash-child.ts";

const pathOf = (path: string): string => fileURLToPath(new URL(path, import.meta.url));

/** Runs `writeUntilKilled(opener, dir, count)` in a child process, under the command `wrapper` if given. */
type Start = (opener: Opener, dir: string, count: number, wrapper?: readonly string[]) => ChildProcess;

/** Bundles the child once for the calling test file, because Node 20 cannot run TypeScript. */
export function crashChildren(): Start {
  let outDir = "";
  beforeAll(async () => {
    outDir = mkdtempSync(join(tmpdir(), "kvorum-child-"));
    await build({
      configFile: false,
      logLevel: "error",
      ssr: { noExternal: true, resolve: { conditions: ["source", "node"] } },
      build: {
        ssr: pathOf("crash-main.ts"),
        outDir,
        emptyOutDir: false,
        rolldownOptions: { output: { entryFileNames: "main.mjs" } },
      },
    });
  });
  afterAll(() => rmSync(outDir, { recursive: true }));
  return (opener, dir, count, wrapper = []) => {
    const command = [...wrapper, process.execPath, join(outDir, "main.mjs"), opener, dir, String(count)];
    // The bundle is outside the repository, and must still find the native library.
    const env = { ...process.env, NODE_PATH: pathOf("../../node_modules") };
    return spawn(command[0] as string, command.slice(1), { env, stdio: ["ignore", "pipe", "inherit"] });
  };
}
