import { expect, it } from "vitest";
import { noAwsLookups } from "./aws-environment.ts";
import { cleanEnvironment, inheritedEnvironment } from "./launcher/processes.ts";

it.each([
  ["a test", () => process.env],
  ["a process that a test starts", cleanEnvironment],
  ["a process that inherits the environment", inheritedEnvironment],
])("%s has no AWS variable but those that prevent lookups", (_, environment) => {
  // Another test of this worker may have loaded the credential chain, which silences a warning by a variable.
  const variables = Object.entries(environment()).filter(([name]) =>
    /^AWS_(?!SDK_JS_NODE_VERSION)/.test(name),
  );
  expect(Object.fromEntries(variables)).toEqual(noAwsLookups);
});
