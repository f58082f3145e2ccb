import { expect, it, onTestFinished } from "vitest";
import { CliFixture } from "../../testing/fixture.ts";

it("kvorum snapshots lists the open snapshots, of all keyspaces or of one", async () => {
  const fixture = await CliFixture.open();
  onTestFinished(() => fixture.close());
  const item = { id: "s1", keyspaces: ["a", "b"], start: "x/", kept_bytes: 0, opened: "T1", expires: "T2" };
  fixture.respond = () => ({ body: JSON.stringify({ items: [item], cursor: null }) });
  expect((await fixture.kvorum(["snapshots"])).out).toMatch(/^ID .*\ns1 +a,b +x\/ .* T1 +T2\n$/);
  expect(JSON.parse((await fixture.kvorum(["snapshots", "--keyspace", "a", "--json"])).out)).toEqual(item);
  expect(fixture.requests.map(({ url }) => url)).toEqual(["/v1/snapshots", "/v1/snapshots?keyspace=a"]);
});
