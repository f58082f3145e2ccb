import { expect, it } from "vitest";
import { noAwsLookups } from "./aws-environment.ts";
import { cleanEnvironment, inheritedEnvironment } from "./launcher/processes.ts";

it.each([
  ["a test", () => process.env],
  ["a process that a test starts", cleanEnvironment],
  ["a process that inherits the environment", inheritedEnvironment],
])("%s has no AWS variable but those that prevent lookups", (_, environment) => {
  const variables = Object.entries(environment()).filter(([name]) => name.startsWith("AWS_"));
  expect(Object.fromEntries(variables)).toEqual(noAwsLookups);
});
