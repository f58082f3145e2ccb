import { expect, it, onTestFinished } from "vitest";
import { ServedCluster } from "#node/served-cluster";
import { CliFixture } from "../../testing/fixture.ts";

it("kvorum snapshots lists the open snapshots, of all keyspaces or of one", async () => {
  const fixture = await CliFixture.open();
  onTestFinished(() => fixture.close());
  const times = { opened: "T1", expires: "T2" };
  const item = { id: "s1", name: "N", keyspaces: ["a", "b"], start: "x/", kept_bytes: 0, ...times };
  fixture.respond = () => ({ body: JSON.stringify({ items: [item], cursor: null }) });
  expect((await fixture.kvorum(["snapshots"])).out).toMatch(/^ID .*\ns1 +a,b +x\/ .* T1 +T2 +N\n$/);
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

it("a merge names a snapshot as the list shows it and rm deletes it", { tags: ["slow"] }, async () => {
  const cluster = new ServedCluster("hash", 2, 3);
  const [fixture, url] = await Promise.all([CliFixture.open(), cluster.listen()]);
  onTestFinished(() => fixture.close());
  onTestFinished(() => cluster.close());
  const kvorum = (words: string) =>
    cluster.settled(fixture.kvorum(words.split(" "), { environment: { KVORUM_URL: url } }));
  const id = (await kvorum("snapshots create --ttl 1h")).out.trim();
  const { code, err } = await kvorum("shards merge 1 --with 2");
  const [, name] = /failed: .*snapshot (\w+) is open in shard 2.*kvorum snapshots rm \1\n/.exec(err) ?? [];
  expect([code, name], err).toEqual([1, expect.any(String)]);
  expect(err, "while it runs").toMatch(new RegExp(`^0 %.*waiting: snapshot ${name} is open`, "m"));
  expect(err, "an id would let any reader of operations delete the snapshot").not.toContain(id);
  expect((await kvorum("snapshots")).out).toMatch(new RegExp(`\n${id} .* ${name}\n`));
  expect((await kvorum(`snapshots rm ${name}`)).out).toBe("deleted\n");
  expect((await kvorum("shards merge 1 --with 2")).out).toBe("merged shards 1 and 2\n");
});
