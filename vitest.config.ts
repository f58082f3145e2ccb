import { fileURLToPath } from "node:url";
import type { ViteUserConfig } from "vitest/config";

/** Many tests start processes or search; a slow machine is no reason to fail. */
const timeouts = { testTimeout: 60_000, hookTimeout: 60_000 };
const everywhere: { exclude: string[]; pool: "forks"; maxWorkers: string } = {
  exclude: ["dist/**", "node_modules/**"],
  pool: "forks",
  // By itself vitest leaves a core idle: half of a machine that has two.
  maxWorkers: "100%",
};
/** The rooms' sources, not what was built from them. */
const ssr = { resolve: { conditions: ["source"] } };
/** What some tests import as users do. */
const resolve = {
  alias: [
    { find: /^kvorum$/, replacement: sourceOf("client/mod.ts") },
    { find: /^kvorum\/testing$/, replacement: sourceOf("sim/testing/mod.ts") },
    { find: /^kvorum\/(?=keyv|unstorage|express)/, replacement: sourceOf("adapters/") },
  ],
};

const config: ViteUserConfig = {
  test: {
    projects: [
      {
        ssr,
        resolve,
        test: {
          ...everywhere,
          ...timeouts,
          name: "unit",
          include: ["**/*.test.ts", "scripts/**/*.test.mjs"],
          exclude: [...everywhere.exclude, "test/**"],
        },
      },
      { ssr, test: { ...everywhere, ...timeouts, name: "direction", include: ["test/*.test.ts"] } },
      { ssr, test: { ...everywhere, ...timeouts, name: "golden", include: ["test/golden/**/*.test.ts"] } },
      {
        ssr,
        test: { ...everywhere, ...timeouts, name: "scenarios", include: ["test/scenarios/**/*.test.ts"] },
      },
      {
        // Real processes on real ports: one file at a time, or they starve each other.
        ssr,
        test: {
          ...everywhere,
          name: "integration",
          include: ["test/integration/**/*.test.ts", "test/releases/*.test.ts"],
          testTimeout: 180_000,
          hookTimeout: 180_000,
          fileParallelism: false,
        },
      },
    ],
  },
};

function sourceOf(path: string): string {
  return fileURLToPath(new URL(path, import.meta.url));
}

export default config;
