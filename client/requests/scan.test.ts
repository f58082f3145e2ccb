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

it.each([
  { name: "outlasts an outage", outageMs: 30_000, options: {}, result: [{ key: "a" }, { key: "a" }] },
  { name: "fails if the cluster stays down", outageMs: 70_000, options: {}, result: { code: "unavailable" } },
  {
    name: "keeps its own timeout",
    outageMs: 30_000,
    options: { timeout: "10s" },
    result: { code: "unavailable" },
  },
] as const)("R138: a scan that has begun $name", async ({ outageMs, options, result }) => {
  const fixture = new ClientFixture();
  const page = (cursor: string | null) => ({ body: { items: [{ key: "a", revision: 1 }], cursor } });
  fixture.answer = ({ what, atMs }) => {
    if (!what.includes("cursor=")) return page("c");
    return atMs < outageMs ? problem(503, "unavailable") : page(null);
  };
  const scan = fixture.kv.scan({}, { ...options, keysOnly: true });
  expect(await fixture.settle(scan.toArray())).toMatchObject(result);
});
