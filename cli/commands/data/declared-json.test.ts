import { afterEach, beforeEach, expect, it } from "vitest";
import { CliFixture } from "../../testing/fixture.ts";

let fixture: CliFixture;

beforeEach(async () => {
  fixture = await CliFixture.open();
  fixture.respond = () => ({ body: '{"revision":1}' });
});
afterEach(() => fixture.close());

const asJson = ["--content-type", "application/json"];
const putOf = (value: unknown) => ({ put: { key: "k", value, content_type: "application/json" } });

it.each<[string[], (string | Uint8Array)?]>([
  [["put", "k", "{theme:dark}", ...asJson]],
  [["put", "k", "", ...asJson]],
  [["put", "k", "on", "--content-type", "Application/LD+JSON; charset=utf-8"]],
  [["put", "k", ...asJson], Buffer.from('"jos\xe9"', "latin1")],
  [["batch"], JSON.stringify({ ops: [putOf("1"), putOf("{")] })],
  [["txn"], JSON.stringify({ else: [putOf({ base64: "ew==" })] })],
  [["txn"], `{"then":[${JSON.stringify(putOf("on"))}]}`],
])("%j sends no invalid JSON that is declared as JSON", async (argv, input = "") => {
  const outcome = await fixture.kvorum(argv, { input });
  expect(outcome).toMatchObject({ code: 2, err: expect.stringContaining("is not valid JSON") });
  expect(fixture.requests).toEqual([]);
});

it.each([
  [["{theme:dark}"], true],
  [['{"theme":"dark"}'], false],
  [['\ufeff{"theme":"dark"}', ...asJson], false],
  [["[section]"], false],
  [["{{name}}", "--content-type", "text/plain"], false],
  [["\x1e1\n\x1e2\n", "--content-type", "application/json-seq"], false],
])("put stores %j, and warns of what only starts like JSON: %s", async (args, isWarned) => {
  const { code, err } = await fixture.kvorum(["put", "k", ...args]);
  expect([code, err.includes("starts like JSON")]).toEqual([0, isWarned]);
});
