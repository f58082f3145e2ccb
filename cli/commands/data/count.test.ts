import { expect, it, onTestFinished } from "vitest";
import { CliFixture, problem } from "../../testing/fixture.ts";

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
  fixture.respond = ({ url }) => (url.endsWith("cursor=c") ? problem(404, "no_such_route") : first);
  expect(await fixture.kvorum(["count"])).toMatchObject({
    out: "",
    err: expect.stringContaining("cannot count"),
  });
});
