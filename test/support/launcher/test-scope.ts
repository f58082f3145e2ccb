import { afterAll, afterEach, type TestContext } from "vitest";
import { Scope } from "./scope.ts";

/** A scope that ends with each test of the file, or of the enclosing `describe`. */
export function testScope(): Scope {
  const scope = new Scope();
  afterEach(async ({ task }: TestContext) => {
    await scope.end(task.result?.state === "fail" ? folderName(task.name) : undefined);
  });
  return scope;
}

/** A scope that ends with the file or the enclosing `describe`, for a cluster that its tests share. */
export function fileScope(): Scope {
  const scope = new Scope();
  // If no test ever finishes, the setup has failed.
  let failed: string | undefined = "setup";
  afterEach(({ task }: TestContext) => {
    if (failed === "setup") failed = undefined;
    if (task.result?.state === "fail") failed ??= folderName(task.name);
  });
  afterAll(() => scope.end(failed));
  return scope;
}

function folderName(test: string): string {
  return test.replaceAll(/[^a-z0-9]+/gi, "-").slice(0, 60);
}
