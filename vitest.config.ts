import { readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { fileURLToPath } from "node:url";
import type { TestProjectInlineConfiguration, ViteUserConfig, ViteUserConfigFnObject } from "vitest/config";
import { builtModules } from "./test/support/built-modules.ts";
import { filesByProject, type Project } from "./test/support/projects.ts";
import { bundledThreads } from "./test/support/thread-script.ts";

const pathOf = (path: string): string => fileURLToPath(new URL(path, import.meta.url));

/** Imports of the package by its name resolve to the sources, like those by relative path. */
const alias = [
  { find: /^kvorum$/, replacement: pathOf("client/node.ts") },
  { find: /^kvorum\/testing$/, replacement: pathOf("sim/kit/mod.ts") },
  { find: /^kvorum\/(?=keyv|opentelemetry|unstorage|express)/, replacement: pathOf("adapters/") },
];

const fromSources: ViteUserConfig = {
  ssr: { resolve: { conditions: ["source"] } },
  plugins: [bundledThreads(pathOf("."))],
};

/** `--mode=built`, which `npm test` passes after it has built. */
const fromBuild: ViteUserConfig = { plugins: [builtModules(pathOf("."))] };

/**
 * The V8 flags of the workers and of the simulation in `npm test`. These processes run much code for a short
 * time, so the compiler's default inlining costs more than it gains. The heap's flags trade memory and pauses
 * for CPU time, which suits the tests that measure neither.
 */
const v8Flags: Record<"compiler" | "heap", string[]> = JSON.parse(
  readFileSync(pathOf("sim/v8-flags.json"), "utf8"),
);
const inMemory = { execArgv: [...v8Flags.compiler, ...v8Flags.heap] };

const realClusters = { testTimeout: 180_000, hookTimeout: 180_000 };

const settings: Readonly<Record<Project, TestProjectInlineConfiguration["test"]>> = {
  unit: inMemory,
  // `npm test` runs this project at a low priority, beside the tests that wait.
  simulated: { ...inMemory, testTimeout: 600_000, hookTimeout: 600_000 },
  system: {},
  isolated: { isolate: true },
  timing: { ...realClusters, maxWorkers: 1, sequence: { groupOrder: 1 } },
  // One cluster works while the other waits. More would starve each other of CPU and disk.
  integration: {
    ...realClusters,
    maxWorkers: Math.min(2, availableParallelism()),
    sequence: { groupOrder: 2 },
  },
};

const setupFiles = [
  "scripts/test/cpu-time-setup.mjs",
  "test/support/property-seed.ts",
  "test/support/aws-setup.ts",
];

const tagsFilter = process.argv.find((flag) => flag.startsWith("--tags-filter="))?.split("=")[1];

const config: ViteUserConfigFnObject = ({ mode }) => ({
  test: {
    // By default vitest leaves one core idle, which is half of a two-core machine.
    maxWorkers: "100%",
    projects: [...filesByProject(pathOf("."), tagsFilter)].map(([name, files]) => ({
      ...(mode === "built" ? fromBuild : fromSources),
      resolve: { alias },
      test: {
        name,
        include: [...files],
        tags: [{ name: "slow", description: "npm run test:slow runs these tests, and npm test does not" }],
        setupFiles: setupFiles.map(pathOf),
        pool: "forks",
        execArgv: v8Flags.compiler,
        // The files of a project share their workers, so that each module is compiled once per worker.
        isolate: false,
        // Node loads these itself.
        server: { deps: { external: [/\/dist\/.*\.js$/] } },
        // Timeouts only end tests that hang. A slow machine is no reason to fail.
        testTimeout: 60_000,
        hookTimeout: 60_000,
        expect: { poll: { timeout: 30_000 } },
        ...settings[name],
      },
    })),
  },
});

export default config;
