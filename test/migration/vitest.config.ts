import type { ViteUserConfig } from "vitest/config";

const config: ViteUserConfig = {
  ssr: { resolve: { conditions: ["source"] } },
  test: {
    include: ["test/migration/*.check.ts"],
    fileParallelism: false,
    testTimeout: 600_000,
    hookTimeout: 900_000,
  },
};

// biome-ignore lint/style/noDefaultExport: vitest reads the default export
export default config;
