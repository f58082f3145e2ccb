import { fileURLToPath } from "node:url";
import type { TestProjectInlineConfiguration, ViteUserConfig } from "vitest/config";
import { filesByProject, type Project } from "./test/support/projects.ts";

const pathOf = (path: string): string => fileURLToPath(new URL(path, import.meta.url));

/** Imports of `#module`, and of the package by its name, resolve to the sources and not to `dist/`. */
const fromSources = {
  ssr: { resolve: { conditions: ["source"] } },
  resolve: {
    alias: [
      { find: /^kvorum$/, replacement: pathOf("client/mod.ts") },
      { find: /^kvorum\/testing$/, replacement: pathOf("sim/kit/mod.ts") },
      { find: /^kvorum\/(?=keyv|unstorage|express)/, replacement: pathOf("adapters/") },
    ],
  },
};

/** The files of a project share their workers, so that each module is loaded and compiled once per core. */
const shared = { ...fromSources, test: { isolate: false } };

/** `npm test` runs these projects at the lowest priority, beside the integration tests. */
const background = { ...fromSources, test: { isolate: false, testTimeout: 600_000, hookTimeout: 600_000 } };

const settings: Readonly<Record<Project, TestProjectInlineConfiguration>> = {
  unit: shared,
  fuzz: background,
  cluster: background,
  system: fromSources,
  scenarios: background,
  // One file at a time: clusters of real processes would starve each other of CPU.
  integration: {
    ...fromSources,
    test: { testTimeout: 180_000, hookTimeout: 180_000, fileParallelism: false },
  },
};

const config: ViteUserConfig = {
  test: {
    projects: [...filesByProject(pathOf("."))].map(([name, files]) => ({
      ...settings[name],
      test: {
        name,
        include: [...files],
        pool: "forks",
        // By default vitest leaves one core idle, which is half of a two-core machine.
        maxWorkers: "100%",
        // Timeouts only end tests that hang. A slow machine is no reason to fail.
        testTimeout: 60_000,
        hookTimeout: 60_000,
        expect: { poll: { timeout: 30_000 } },
        ...settings[name].test,
      },
    })),
  },
};

export default config;
