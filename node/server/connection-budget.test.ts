import { expect, it } from "vitest";
import { silentLogger } from "#runtime";
import { connectionBudget } from "./connection-budget.ts";

it.each([
  ["node", 256, 32, "can run out of them"],
  ["node", 1024, 480, "accepts only 480 connections"],
  ["router", 1024, 928, "accepts only 928 connections"],
  ["node", 4096, 2784, "accepts only 2784 connections"],
  ["node", 65_536, 57_056, undefined],
] as const)("R41: a %s with %i open files serves %i connections", (kind, limit, connections, warning) => {
  const warnings: unknown[] = [];
  const logger = { ...silentLogger, warn: (_: unknown, text?: string) => void warnings.push(text) };
  expect(connectionBudget(kind, limit, logger)).toBe(connections);
  expect(warnings).toEqual(warning === undefined ? [] : [expect.stringContaining(warning)]);
});
