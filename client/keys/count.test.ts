import { expect, it } from "vitest";
import { type Behaviour, ClientFixture, problem } from "../testing/fixture.ts";

async function count(...answers: Behaviour[]): Promise<{ result: unknown; requests: string[] }> {
  const fixture = new ClientFixture();
  fixture.answer = () => answers.shift() ?? problem(403, "forbidden");
  const result = await fixture.settle(fixture.kv.at("a").count({ prefix: "b" }, { consistency: "stale" }));
  return { result, requests: fixture.received.map(({ what }) => what) };
}

const first = { body: { count: 5, cursor: "c" } };

it("R138: count adds up the counts of all requests, also through an outage", async () => {
  expect(await count(first, { body: { count: 2, cursor: null } })).toEqual({
    result: 7,
    requests: [
      "GET /v1/count?prefix=ab&consistency=stale",
      "GET /v1/count?prefix=ab&consistency=stale&cursor=c",
    ],
  });
  const outage = Array.from({ length: 100 }, () => problem(503, "unavailable"));
  expect((await count(first, ...outage, { body: { count: 2, cursor: null } })).result).toBe(7);
  expect((await count(first)).result).toMatchObject({ code: "forbidden" });
});
