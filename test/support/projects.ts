/**
 * Assigns every test file to one vitest project. A file names its project by a suffix, as in
 * `real-files.system.test.ts`, or takes that of its folder.
 * @module
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { listFiles } from "./files.ts";

/**
 * - `unit`: pure and quick. `npm run test:fast` runs these.
 * - `simulated`: several nodes under a virtual clock (`.cluster`), searches over seeds (`.fuzz`), and the
 *   simulator's scenarios. They are one project so that they share the server's optimised code.
 * - `system`: uses sockets, child processes or temporary files.
 * - `isolated`: changes global state, so each file has a process of its own.
 * - `integration`: the built command, as real processes.
 * - `timing`: integration tests with a limit in real time, which run while no other cluster does.
 */
export type Project = (typeof projects)[number];
export const projects = ["unit", "simulated", "system", "isolated", "integration", "timing"] as const;

const suffixes: Readonly<Record<string, Project>> = {
  unit: "unit",
  cluster: "simulated",
  fuzz: "simulated",
  system: "system",
  isolated: "isolated",
  integration: "integration",
  timing: "timing",
};

/** The project of the files below a folder that name none. Elsewhere it is `unit`. */
const folders: Readonly<Record<string, Project>> = {
  "cli/commands/": "system",
  "node/tests/": "simulated",
  "router/http/": "system",
  "shard/tests/": "simulated",
  "sim/kit/": "simulated",
  "test/integration/": "integration",
  "test/releases/": "integration",
  "test/scenarios/": "simulated",
};

const testFile = /\.test\.(ts|mjs)$/;

/** @param file - relative to the repository */
export function projectOf(file: string): Project {
  const name = file.replace(testFile, "");
  const named = Object.entries(suffixes).find(([suffix]) => name.endsWith(`.${suffix}`))?.[1];
  return named ?? Object.entries(folders).find(([folder]) => file.startsWith(folder))?.[1] ?? "unit";
}

/** Whether a test file can have tests that pass a value of vitest's `--tags-filter`. */
function mayMatch(source: string, tagsFilter: string | undefined): boolean {
  const isWhollySlow = /^\/\/ @module-tag slow$/m.test(source);
  if (tagsFilter === "slow") return isWhollySlow || /\btags: .*"slow"/.test(source);
  return tagsFilter !== "!slow" || !isWhollySlow;
}

/**
 * @param tagsFilter - `slow` or `!slow` omits the files that vitest would load only to skip all their tests
 * @returns the test files of each project
 */
export function filesByProject(root: string, tagsFilter?: string): ReadonlyMap<Project, readonly string[]> {
  const read = (path: string): string => readFileSync(join(root, path), "utf8");
  const files = new Map(projects.map((project): [Project, string[]] => [project, []]));
  for (const file of listFiles(root)) {
    if (testFile.test(file) && mayMatch(read(file), tagsFilter)) files.get(projectOf(file))?.push(file);
  }
  return files;
}
