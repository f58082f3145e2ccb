// @module-tag slow
import { expect, it } from "vitest";
import { openApi } from "#router/http";
import { runFocused } from "../run.ts";
import { partCount, planWith, slowLinks } from "./mod.ts";

/** These are served by one process alone, or are another form of an operation that a script uses. */
const omitted =
  /^HEAD | \/v1\/ks\/| \/v1\/kv$| \/v1\/multiplex$| \/(?!v1\/)| \/v1\/(local|access|activity|slow-requests|setting-descriptions|top|views)$/;

function routesOfApi(): string[] {
  const { paths } = openApi("test") as { paths: Record<string, object> };
  return Object.entries(paths)
    .flatMap(([path, item]) => Object.keys(item).map((method) => `${method.toUpperCase()} ${path}`))
    .filter((route) => /^[A-Z]{3,6} /.test(route) && !omitted.test(route));
}

it("R144: every operation of the API finishes with a round trip of one second", async () => {
  const slowest = { ...slowLinks, plan: (seed: number) => planWith(seed, 1_000) };
  const finished = new Set<string>();
  for (let seed = 1; seed <= partCount; seed++) {
    const { violation, report, exercised } = await runFocused(slowest, seed);
    expect(violation, report).toBeUndefined();
    for (const route of Object.keys(exercised)) finished.add(route);
  }
  expect(routesOfApi().filter((route) => !finished.has(route))).toEqual([]);
}, 600_000);
