// Records the CPU time of each test and test file as `meta.cpuMs`, for the report of `npm test`. vitest loads
// this before each file.
import { afterAll, beforeEach } from "vitest";
import { cpuMs } from "./cpu-time.mjs";

const fileStartMs = cpuMs();

beforeEach(({ task }) => {
  const startMs = cpuMs();
  return () => {
    Object.assign(task.meta, { cpuMs: cpuMs() - startMs });
  };
});

// biome-ignore lint/correctness/noEmptyPattern: vitest requires a pattern for the fixtures
afterAll(({}, file) => {
  Object.assign(file.meta, { cpuMs: cpuMs() - fileStartMs });
});
