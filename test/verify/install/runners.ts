/** Runs one suite on `kvorum/testing` in each test runner, without any configuration. @module */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Scope } from "../../support/launcher/scope.ts";
import { packTarball, UserProject } from "../../support/launcher/user-project.ts";

const tools = ["jest@30.5.2", "mocha@12.0.3", "vitest@5.1.2", "bun@1.5.0"];

/** The runners' default limits of a few seconds would assert the speed of the machine. */
const limitMs = 120_000;

interface Runner {
  readonly file: string;
  readonly command: readonly string[];
  /** Declares `it`, unless that is a global, and `same`, which is the runner's strictest comparison. */
  readonly head: string;
  readonly variables?: Readonly<Record<string, string>>;
}

const byExpect = "const same = (actual, expected) => expect(actual).toStrictEqual(expected);";
const byAssert = 'import { deepStrictEqual as same } from "node:assert";';
const jest = ["jest", `--testTimeout=${limitMs}`];

const runners: readonly Runner[] = [
  { file: "jest.test.cjs", command: jest, head: byExpect },
  {
    file: "jest.test.mjs",
    command: jest,
    head: byExpect,
    variables: { NODE_OPTIONS: "--experimental-vm-modules" },
  },
  {
    file: "jest-timers.test.cjs",
    command: jest,
    head: `jest.useFakeTimers({ doNotFake: ["setImmediate", "nextTick", "queueMicrotask"] }); ${byExpect}`,
  },
  { file: "node.test.mjs", command: ["node", "--test"], head: `import { it } from "node:test"; ${byAssert}` },
  { file: "mocha.test.mjs", command: ["mocha", `--timeout=${limitMs}`], head: byAssert },
  {
    file: "vitest.test.mjs",
    command: ["vitest", "run", `--testTimeout=${limitMs}`],
    head: `import { expect, it } from "vitest"; ${byExpect}`,
  },
  {
    file: "bun.test.mjs",
    command: ["bun", "test", `--timeout=${limitMs}`],
    head: `import { expect, it } from "bun:test"; ${byExpect}`,
  },
];

const imports = {
  "node:fs": "{ writeFileSync }",
  kvorum: "{ Kvorum, KvorumError, op }",
  "kvorum/testing": "{ startTestCluster }",
};

/**
 * Jest runs a test in a realm of its own, so the suite passes objects, bytes, dates and errors both ways. The
 * cluster is not disposed, as after a failed test, and the runner must still exit.
 */
const suite = `
it("uses a test cluster", async () => {
  const cluster = await startTestCluster({ startTime: new Date("2030-01-01") });
  const kv = cluster.client();
  same(kv instanceof Kvorum, true);
  await kv.put("ada", { langs: ["en"] }, { ttl: "1h" });
  await kv.put("bytes", Uint8Array.of(0, 255));
  same((await kv.get("ada")).value, { langs: ["en"] });
  same((await kv.get("bytes")).value, Uint8Array.of(0, 255));
  same((await kv.increment("ada").catch((error) => error)) instanceof KvorumError, true);
  await kv.txn({ then: [op.put("t/a", { n: 1 }), op.put("t/b", { n: 2 })] });
  same((await kv.getMany(["t/a", "t/b"])).map((entry) => entry.value), [{ n: 1 }, { n: 2 }]);
  const scanned = [];
  for await (const entry of kv.scan({ prefix: "t/" })) scanned.push(entry.value);
  same(scanned, [{ n: 1 }, { n: 2 }]);

  const leader = await cluster.leaderOf("count");
  for await (const change of kv.watch({ prefix: "count" }, { initial: true })) {
    if (change.type === "put" && change.entry.value === "20") break;
    if (change.type !== "ready") continue;
    const increments = Array.from({ length: 20 }, () => kv.increment("count"));
    await Promise.race(increments);
    await leader.kill();
    await Promise.all(increments);
  }
  same((await kv.get("count")).value, "20");
  await leader.start();
  await cluster.advance("2h");
  same(await kv.get("ada"), null);
  await cluster.check();
  writeFileSync("result", "passed");
});
`;

export async function* testInRunners(scope: Scope): AsyncIterable<string> {
  const project = new UserProject(scope);
  await project.install(await packTarball(scope, "kvorum"), ...tools);
  for (const { file, command, head, variables } of runners) {
    const lines = Object.entries(imports).map(([from, names]) =>
      file.endsWith(".cjs") ? `const ${names} = require("${from}");` : `import ${names} from "${from}";`,
    );
    project.write(file, [...lines, head, suite].join("\n"));
    project.write("result", "the test did not reach its end");
    await project.run([...command, `./${file}`], variables);
    assert.equal(readFileSync(join(project.folder, "result"), "utf8"), "passed");
    yield file;
  }
}
