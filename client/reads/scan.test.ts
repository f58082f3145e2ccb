import { expect, it } from "vitest";
import { ClientFixture, problem } from "../testing/fixture.ts";

it("a scan with a delimiter fails at a server that does not know it, and lists no flat range", async () => {
  const fixture = new ClientFixture();
  fixture.answer = ({ what }) =>
    what.includes("delimiter=") ? problem(400, "bad_parameter") : { body: { items: [], cursor: null } };
  const listed = await fixture.settle(fixture.kv.scan({ prefix: "a/" }, { delimiter: "/" }).toArray());
  expect(listed).toMatchObject({ code: "bad_parameter" });
  expect(fixture.received.map(({ what }) => what)).toEqual([
    "GET /v1/scan?prefix=a%2F&delimiter=%2F&limit=1000",
  ]);
});
