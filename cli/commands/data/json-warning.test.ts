import { afterEach, beforeEach, expect, it } from "vitest";
import { CliFixture } from "../../testing/fixture.ts";

let fixture: CliFixture;

beforeEach(async () => {
  fixture = await CliFixture.open();
  fixture.respond = () => ({ body: '{"revision":1}' });
});
afterEach(() => fixture.close());

it.each([
  [["{theme:dark}"], true],
  [["on", "--content-type", "application/json"], true],
  [['{"theme":"dark"}'], false],
  [["[section]"], false],
  [["{{name}}", "--content-type", "text/plain"], false],
])("put stores %j, and warns of invalid JSON: %s", async (args, isWarned) => {
  const { code, err } = await fixture.kvorum(["put", "k", ...args]);
  expect([code, err.includes("not valid JSON")]).toEqual([0, isWarned]);
});
