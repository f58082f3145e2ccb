import { expect, it } from "vitest";
import { type Behaviour, ClientFixture, problem } from "../testing/fixture.ts";

async function count(...answers: Behaviour[]): Promise<{ result: unknown; requests: string[] }> {
  const fixture = new ClientFixture();
  fixture.answer = () => answers.shift() ?? problem(403, "forbidden");
  const result = await fixture.settle(fixture.kv.at("a").count({ prefix: "b" }, { consistency: "stale" }));
  return { result, requests: fixture.received.map(({ what }) => what) };
}

const first = { body: { count: 5, cursor: "c" } };

it("count adds up the counts of all requests", async () => {
  expect(await count(first, { body: { count: 2, cursor: null } })).toEqual({
    result: 7,
    requests: [
      "GET /v1/count?prefix=ab&consistency=stale",
      "GET /v1/count?prefix=ab&consistency=stale&cursor=c",
    ],
  });
  expect((await count(first)).result).toMatchObject({ code: "forbidden" });
});

it("count starts over with a scan if it meets a server without the route", async () => {
  const page = { body: { items: [{ key: "ab1", revision: 1 }], cursor: null } };
  const { result, requests } = await count(first, problem(404, "no_such_route"), page);
  expect([result, requests[2]]).toEqual([
    1,
    "GET /v1/scan?prefix=ab&keys_only=true&consistency=stale&limit=1000",
  ]);
});
