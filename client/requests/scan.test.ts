import { expect, expectTypeOf, it } from "vitest";
import { type Level, type Scan, text } from "../mod.ts";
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

it("the type of a scan follows its delimiter and keysOnly", () => {
  const keys = new ClientFixture().kv.at("", text);
  expectTypeOf(keys.scan({}, { delimiter: "/" })).toEqualTypeOf<Level<string>>();
  expectTypeOf(keys.scan({}, { delimiter: "/", keysOnly: true })).toEqualTypeOf<Level<undefined>>();
  expectTypeOf(keys.scan({}, { limit: 1 })).toEqualTypeOf<Scan<string>>();
  expectTypeOf(keys.scan({}, JSON.parse("{}"))).toEqualTypeOf<Scan<undefined>>();
  const optional = { limit: 1, delimiter: "/" as string | undefined };
  expectTypeOf(keys.scan({}, optional)).toEqualTypeOf<Level<string>>();
  // Generic overloads would leave the parameters of a test double without a type.
  const double: Pick<typeof keys, "scan"> = { scan: (range) => keys.scan(range) as never };
  expect(double.scan({}).pages).toBeTypeOf("function");
});
