// @module-tag slow
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { ServedCluster } from "#node/served-cluster";
import { CliFixture, ndjson, type Outcome } from "../../testing/fixture.ts";

let cluster: ServedCluster;
let cli: CliFixture;

beforeAll(async () => {
  cluster = new ServedCluster("hash", 2, 1);
  // The commands read the real clock for idempotency keys.
  const offsetMicros = Date.now() * 1_000;
  cluster.clock.wallMicros = () => offsetMicros + Math.floor(cluster.clock.nowMs() * 1_000);
  cli = await CliFixture.open();
  cli.close();
  cli.url = await cluster.listen();
});
afterAll(() => cluster.close());

function kvorum(line: string, input = ""): Promise<Outcome> {
  return cluster.settled(cli.kvorum(line.split(" "), { input }));
}

const invalid = { key: "k", value: "{limit:6}", content_type: "application/json" };

it.each([
  ["put k --content-type application/json", invalid.value],
  ["txn", JSON.stringify({ else: [{ put: invalid }] })],
  ["batch", JSON.stringify({ ops: [{ put: invalid }] })],
  ["import", ndjson(invalid)],
])("R131: %s replaces no value with invalid JSON", async (line, input) => {
  await kvorum("put k good");
  const { code, out, err } = await kvorum(line, input);
  expect([code, out + err]).toEqual([1, expect.stringContaining("is not valid JSON")]);
  expect((await kvorum("get k")).out).toBe("good");
});

it("R132: a stored value that is invalid JSON is exported, imported and restored whole", async () => {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-invalid-json-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  // A batch cannot carry this type, so the second row is sent as a PUT.
  const rows = [invalid, { ...invalid, key: "l", content_type: "application/json; name=é" }];
  const storedRows = async (): Promise<unknown> =>
    (await kvorum("export")).out
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line))
      .toSorted((a, b) => a.key.localeCompare(b.key));
  expect(await kvorum("import --allow invalid_json", ndjson(...rows))).toMatchObject({ code: 0 });
  expect(await storedRows()).toMatchObject(rows);
  expect(await kvorum(`backup ${folder}/b`)).toMatchObject({ code: 0 });
  for (const { key } of rows) await kvorum(`del ${key}`);
  expect(await kvorum(`restore ${folder}/b`)).toMatchObject({ code: 0 });
  expect(await storedRows()).toMatchObject(rows);
});
