import { expect, it, onTestFinished } from "vitest";
import { CliFixture } from "../../testing/fixture.ts";

it("kvorum snapshots lists the open snapshots, of all keyspaces or of one", async () => {
  const fixture = await CliFixture.open();
  onTestFinished(() => fixture.close());
  const item = { id: "s1", keyspaces: ["a", "b"], start: "x/", kept_bytes: 0, opened: "T1", expires: "T2" };
  fixture.respond = () => ({ body: JSON.stringify({ items: [item], cursor: null }) });
  expect((await fixture.kvorum(["snapshots"])).out).toMatch(/^ID .*\ns1 +a,b +x\/ .* T1 +T2\n$/);
  expect(JSON.parse((await fixture.kvorum(["snapshots", "--keyspace", "a", "--json"])).out)).toEqual(item);
  expect(fixture.requests.map(({ url }) => url)).toEqual([
    "/v1/admin/snapshots",
    "/v1/admin/snapshots?keyspace=a",
  ]);
});

it("kvorum snapshots rm deletes an id as a reader, and a listed name as an administrator", async () => {
  const fixture = await CliFixture.open();
  onTestFinished(() => fixture.close());
  fixture.respond = () => ({ body: '{"deleted":true}' });
  const name = "a".repeat(32);
  for (const id of ["s1", name])
    expect((await fixture.kvorum(["snapshots", "rm", id])).out).toBe("deleted\n");
  expect(fixture.requests.map(({ url }) => url)).toEqual(["/v1/snapshots/s1", `/v1/admin/snapshots/${name}`]);
});
