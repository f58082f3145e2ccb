import { expect, it, onTestFinished } from "vitest";
import { CliFixture, type Outcome, problem } from "../../testing/fixture.ts";

it("count adds up all requests, and prints no partial count", async () => {
  const fixture = await CliFixture.open();
  onTestFinished(() => fixture.close());
  const first = { body: '{"count":5,"cursor":"c"}' };
  fixture.respond = ({ url }) => (url.endsWith("cursor=c") ? { body: '{"count":2,"cursor":null}' } : first);
  expect(await fixture.kvorum(["count", "--prefix", "u/"])).toMatchObject({ code: 0, out: "7\n" });
  expect(fixture.requests.map(({ url }) => url)).toEqual([
    "/v1/count?prefix=u%2F",
    "/v1/count?prefix=u%2F&cursor=c",
  ]);
  expect(await fixture.kvorum(["count", "--json"])).toMatchObject({ out: '{"count":7}\n' });
  fixture.respond = ({ url }) => (url.endsWith("cursor=c") ? problem(403, "forbidden") : first);
  expect(await fixture.kvorum(["count"])).toMatchObject({
    out: "",
    err: expect.stringContaining("forbidden"),
  });
});

it("R138: count repeats a page through an outage, and fails if the cluster stays down", async () => {
  const fixture = await CliFixture.open();
  onTestFinished(() => fixture.close());
  const countWith = (failures: number): Promise<Outcome> => {
    let left = failures;
    fixture.respond = ({ url }) => {
      if (!url.endsWith("cursor=c")) return { body: '{"count":5,"cursor":"c"}' };
      return left-- > 0 ? "hang up" : { body: '{"count":2,"cursor":null}' };
    };
    return fixture.kvorum(["count"]);
  };
  expect(await countWith(10)).toEqual({ code: 0, out: "7\n", err: "" });
  expect(await countWith(Number.POSITIVE_INFINITY)).toMatchObject({ code: 5, out: "" });
});
