/**
 * Assigns every test file to one vitest project. The rules read a file's name and imports, so a test that
 * moves keeps its project. A comment line `// test project: NAME` overrides them.
 * @module
 */
import { readFileSync } from "node:fs";
import { join, posix } from "node:path";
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

/** Returns the content of a file, given its path relative to the repository. */
export type ReadFile = (path: string) => string;

const systemModule = /^(node:(child_process|https?|net|os|tls|v8|worker_threads)|@nats-io\/.*)$/;
const globalChange =
  /\bvi\.(mock|doMock|resetModules|stubEnv|stubGlobal|useFakeTimers|spyOn\((globalThis|process))/;
const clusterModule = /^(#sim|kvorum\/testing)$|^\..*(cluster|harness)\.ts$/;
const testFile = /\.test\.(ts|mjs)$/;
const supportFile = /(^|\/)(testing|support)\/|(fixture|harness)\.ts$/;

/** @throws Error if an override names an unknown project */
export function projectOf(file: string, read: ReadFile): Project {
  const override = /^\/\/ test project: (\S+)/m.exec(read(file))?.[1];
  if (override !== undefined) {
    const project = projects.find((name) => name === override);
    if (project === undefined) throw new Error(`${file}: unknown test project "${override}"`);
    return project;
  }
  if (/^test\/(integration|releases)\//.test(file)) return "integration";
  if (file.startsWith("test/scenarios/")) return "scenarios";
  const sources = withSupport(file, read).map(read);
  const imports = sources.flatMap(valueImportsOf);
  if (sources.some((source) => globalChange.test(source))) return "isolated";
  if (imports.some((name) => systemModule.test(name))) return "system";
  if (/[/.-](fuzz|chaos|crash)\.test\.ts$/.test(file)) return "fuzz";
  // The Raft core's test cluster is a few pure state machines.
  if (file.startsWith("raft/core/")) return "unit";
  if (sources.some((source) => /\bstartTestCluster\(/.test(source))) return "cluster";
  return imports.some((name) => clusterModule.test(name)) ? "cluster" : "unit";
}

/** The test file and the test support that it imports by relative path, directly or transitively. */
function withSupport(file: string, read: ReadFile): string[] {
  const files = new Set([file]);
  for (const importer of files) {
    for (const name of valueImportsOf(read(importer))) {
      const path = posix.join(importer, "..", name);
      if (name.startsWith(".") && supportFile.test(path)) files.add(path);
    }
  }
  return [...files];
}

/** Relies on the formatter's layout. The scanner in source.ts would add seconds to every start of vitest. */
function valueImportsOf(source: string): string[] {
  const imports = source.matchAll(/^(?:import|export) (?!type )[^;"=()]*from "([^"]+)";$/gm);
  return [...imports].map((match) => match[1] ?? "");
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
  const read: ReadFile = (path) => readFileSync(join(root, path), "utf8");
  const files = new Map(projects.map((project): [Project, string[]] => [project, []]));
  for (const file of listFiles(root)) {
    if (testFile.test(file) && mayMatch(read(file), tagsFilter)) files.get(projectOf(file, read))?.push(file);
  }
  return files;
}
