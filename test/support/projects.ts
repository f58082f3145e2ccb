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
 * - `fuzz`: searches over seeds.
 * - `cluster`: several nodes in one process, under a virtual clock.
 * - `system`: uses sockets, child processes or temporary files.
 * - `isolated`: changes global state, so each file has a process of its own.
 * - `scenarios`: the simulator's regression scenarios and mutants.
 * - `integration`: the built command, as real processes.
 * - `timing`: integration tests with a limit in real time, which run while no other cluster does.
 */
export type Project = (typeof projects)[number];
export const projects = [
  "unit",
  "fuzz",
  "cluster",
  "system",
  "isolated",
  "scenarios",
  "integration",
  "timing",
] as const;

/** The project of the files below a folder that name none. Elsewhere it is `unit`. */
const folders: Readonly<Record<string, Project>> = {
  "cli/commands/": "system",
  "node/tests/": "cluster",
  "router/http/": "system",
  "shard/tests/": "cluster",
  "sim/kit/": "cluster",
  "test/integration/": "integration",
  "test/releases/": "integration",
  "test/scenarios/": "scenarios",
};

const testFile = /\.test\.(ts|mjs)$/;

/** @param file - relative to the repository */
export function projectOf(file: string): Project {
  const named = projects.find((project) => file.replace(testFile, "").endsWith(`.${project}`));
  return named ?? Object.entries(folders).find(([folder]) => file.startsWith(folder))?.[1] ?? "unit";
}

/** Whether a test file can have tests that pass a value of vitest's `--tags-filter`. */
function mayMatch(source: string, tagsFilter: string | undefined): boolean {
  const isWhollySlow = /^\/\/ @module-tag slow$/m.test(source);
  if (tagsFilter === "slow") return isWhollySlow || /\btags: \[[^\]]*"slow"/.test(source);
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
