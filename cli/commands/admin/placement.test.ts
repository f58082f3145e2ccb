import { afterEach, beforeEach, expect, it } from "vitest";
import { emptyPlan, healthyCluster } from "../../testing/documents.ts";
import { CliFixture, type MockResponse, problem } from "../../testing/fixture.ts";

let fixture: CliFixture;

beforeEach(async () => {
  fixture = await CliFixture.open();
});
afterEach(() => fixture.close());

const ok = (body: unknown): MockResponse => ({ status: 200, body: JSON.stringify(body) });
const kvorum = (line: string) => fixture.kvorum(line.split(" "));

it("status and doctor show what the cluster survives, and why nodes are empty", async () => {
  fixture.respond = () =>
    ok({
      ...healthyCluster,
      items: [],
      placement: { members: [], warning: "too few voters" },
      survival: { host: { survives: null, reason: "no labels" }, zone: { survives: false, reason: "a" } },
      empty_nodes: [{ nodes: ["n4", "n5"], cause: "too_few_shards", reason: "one shard" }],
    });
  expect((await kvorum("status")).out).toMatch(
    /host loss +not checked: no labels\nzone loss +not tolerated: a/,
  );
  const { out } = await kvorum("doctor");
  expect(out).toContain("warning  zones: a\nwarning  placement: too few voters\n");
  expect(out).toContain("warning  empty nodes: n4, n5: one shard\n");
  expect(out).not.toContain("hosts:");
});

it.each([false, true])("doctor advises merges of empty shards unless merge_empty is on: %s", async (isOn) => {
  fixture.respond = ({ url }) => {
    if (url.includes("/keyspaces")) return ok({ items: [{ name: "log", partition: "range", shards: 20 }] });
    if (url.includes("/shards")) return ok({ items: Array.from({ length: 20 }, () => ({ keys: 0 })) });
    return ok({ ...healthyCluster, nodes: { up: 3 }, config: { merge_empty: isOn } });
  };
  expect((await kvorum("doctor")).out.includes("keyspace log has 20 empty shards")).toBe(!isOn);
});

it("doctor fails without a crash at a server that is no node", async () => {
  fixture.respond = () => ok({ status: "ok" });
  expect(await kvorum("doctor")).toMatchObject({ code: 1, out: expect.stringMatching(/^failed +cluster/m) });
});

it("a change of the replica count warns first, and is not made if its dry run is rejected", async () => {
  let preview = ok({ warnings: ["risky"] });
  fixture.respond = ({ url }) => (url.includes("dry_run") ? preview : ok({ replicas: 1 }));
  const out = "replicas  1\n";
  expect(await kvorum("config set replicas=1")).toMatchObject({ out, err: "warning: risky\n" });
  for (const change of ["config set replicas=1", "shards move 1 --from n1 --to n4"])
    expect((await kvorum(`${change} --dry-run`)).out).toBe("warning: risky\nnothing was changed\n");
  preview = problem(400, "bad_parameter");
  expect(await kvorum("config set replicas=1")).toMatchObject({ code: 1, out: "" });
});

it("a rebalance sends split only on request, and offers a plan that only splits", async () => {
  const splits = [{ shard: 1, ways: 5, bytes: 0 }];
  fixture.respond = ({ body }) => ok({ ...emptyPlan, ...(body.includes("split") ? { splits } : {}) });
  expect((await kvorum("rebalance --split --dry-run")).out).toMatch(/^split shard 1 .* into 5\n.*--plan p1/);
  expect((await kvorum("rebalance --dry-run")).out).toMatch(/^nothing to do/);
});
