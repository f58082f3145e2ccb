import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { emptyPlan, healthyCluster, healthyConditions } from "../../testing/documents.ts";
import { CliFixture, type MockRequest, type MockResponse, problem } from "../../testing/fixture.ts";

let fixture: CliFixture;

beforeEach(async () => {
  fixture = await CliFixture.open();
});
afterEach(() => fixture.close());

const ok = (body: unknown, status = 200): MockResponse => ({ status, body: JSON.stringify(body) });

const isPlanned = (url: string): boolean => /decommission|rebalance/.test(url);

/** Every change starts operation 5. Each poll returns the next of these states; the last one repeats. */
function operating(...states: readonly object[]): void {
  let seen = 0;
  fixture.respond = ({ method, url }) => {
    if (method !== "GET") return ok({ ...(isPlanned(url) && emptyPlan), operation: "5" }, 202);
    const state = states[Math.min(seen, states.length - 1)];
    seen += 1;
    return ok({ id: "5", ...state });
  };
}

const request = ({ method, url, body }: MockRequest) => ({
  method,
  url,
  ...(body === "" ? {} : { body: JSON.parse(body) }),
});

it("nodes set does not give a node the labels of the one on whose host it runs", async () => {
  fixture.respond = () => ok({});
  await fixture.kvorum(["nodes", "set", "n2", "--weight", "2"], {
    environment: { KVORUM_LABELS: "host=h1" },
  });
  expect(fixture.requests.map(({ body }) => JSON.parse(body))).toEqual([{ weight: 2 }]);
});

describe("actions become requests", () => {
  it.each<{ argv: string; want: object }>([
    { argv: "nodes drain n1", want: { method: "POST", url: "/v1/admin/nodes/n1/drain" } },
    {
      argv: "nodes drain n1 --for 30m",
      want: { method: "POST", url: "/v1/admin/nodes/n1/drain", body: { for: "30m" } },
    },
    {
      argv: "nodes drain n1 --plan p1",
      want: { method: "POST", url: "/v1/admin/nodes/n1/drain", body: { plan: "p1" } },
    },
    { argv: "nodes undrain n1", want: { method: "POST", url: "/v1/admin/nodes/n1/undrain" } },
    { argv: "nodes decommission n1", want: { method: "POST", url: "/v1/admin/nodes/n1/decommission" } },
    {
      argv: "nodes decommission n1 --plan 7",
      want: { method: "POST", url: "/v1/admin/nodes/n1/decommission", body: { plan: "7" } },
    },
    { argv: "nodes recommission n1", want: { method: "POST", url: "/v1/admin/nodes/n1/recommission" } },
    { argv: "nodes rm n1", want: { method: "DELETE", url: "/v1/admin/nodes/n1" } },
    { argv: "nodes rm n1 --force", want: { method: "DELETE", url: "/v1/admin/nodes/n1?force=true" } },
    {
      argv: "nodes set n1 --labels zone=a,host=h1 --weight 2",
      want: {
        method: "PATCH",
        url: "/v1/admin/nodes/n1",
        body: { labels: { zone: "a", host: "h1" }, weight: 2 },
      },
    },
    { argv: "shards split 7", want: { method: "POST", url: "/v1/admin/shards/7/split" } },
    {
      argv: "shards split 7 --at m",
      want: { method: "POST", url: "/v1/admin/shards/7/split", body: { at: "m" } },
    },
    {
      argv: "shards split 7 --ways 4",
      want: { method: "POST", url: "/v1/admin/shards/7/split", body: { ways: 4 } },
    },
    {
      argv: "shards merge 7 --with 8",
      want: { method: "POST", url: "/v1/admin/shards/7/merge", body: { with: 8 } },
    },
    {
      argv: "shards move 7 --from n1 --to n4",
      want: { method: "POST", url: "/v1/admin/shards/7/move", body: { from: "n1", to: "n4" } },
    },
    {
      argv: "shards transfer-leader 7 --to n2",
      want: { method: "POST", url: "/v1/admin/shards/7/transfer-leader", body: { to: "n2" } },
    },
    { argv: "shards scatter 7", want: { method: "POST", url: "/v1/admin/shards/7/scatter" } },
    { argv: "rebalance", want: { method: "POST", url: "/v1/admin/rebalance" } },
    { argv: "keyspaces rm users --yes", want: { method: "DELETE", url: "/v1/admin/keyspaces/users" } },
    {
      argv: "keyspaces set users --tier auto",
      want: { method: "PATCH", url: "/v1/admin/keyspaces/users", body: { tier: "auto" } },
    },
    { argv: "operations cancel 5", want: { method: "DELETE", url: "/v1/admin/operations/5" } },
  ])("kvorum $argv", async ({ argv, want }) => {
    operating({ state: "done" });
    const outcome = await fixture.kvorum(argv.split(" "));
    expect(outcome.code).toBe(0);
    const [first] = fixture.requests;
    expect(request(first!)).toEqual(want);
    expect(first!.headers["idempotency-key"]).toMatch(/^[0-9a-f-]{36}$/);
  });

  it("a new keyspace omits the fields that no flag sets", async () => {
    fixture.respond = () => ok({ name: "users" }, 201);
    expect(await fixture.kvorum(["keyspaces", "create", "users", "--partition", "range"])).toMatchObject({
      code: 0,
      out: "created keyspace users\n",
    });
    expect(request(fixture.requests[0]!).body).toEqual({ name: "users", partition: "range" });
  });

  it("config set accepts units, and prints the new values", async () => {
    fixture.respond = () =>
      ok({ split_bytes: 67_108_864, down_after_ms: 3_000, merge_enabled: true, replicas: 3 });
    const argv = ["config", "set", "split_bytes=64MiB", "down_after_ms=0m3s", "merge_enabled=true"];
    const { out } = await fixture.kvorum(argv);
    expect(request(fixture.requests[0]!)).toEqual({
      method: "PATCH",
      url: "/v1/admin/config",
      body: { split_bytes: 67_108_864, down_after_ms: 3_000, merge_enabled: true },
    });
    expect(out).toBe("split_bytes    67108864\ndown_after_ms  3000\nmerge_enabled  true\n");
    expect((await fixture.kvorum(["config", "get", "replicas"])).out).toBe("3\n");
    expect((await fixture.kvorum(["config", "get", "nothing"])).code).toBe(3);
  });

  it.each([
    { argv: "nodes drain", names: "missing node" },
    { argv: "nodes explode n1", names: "explode" },
    { argv: "nodes drain n1 --force", names: "--force" },
    { argv: "nodes --force", names: "--force" },
    { argv: "nodes set n1", names: "--labels" },
    { argv: "shards split 7 --at a --ways 2", names: "--ways" },
    { argv: "shards move 7 --to n2", names: "--from" },
    { argv: "shards merge 7", names: "--with" },
    { argv: "shards split 7 --ways 1", names: "--ways" },
    { argv: "keyspaces set users", names: "--tier" },
    { argv: "keyspaces set users --tier hot", names: "--tier" },
    { argv: "keyspaces rm users", names: "--yes" },
    { argv: "operations wait", names: "operation" },
    { argv: "config set split_bytes", names: "K=V" },
    { argv: "config set split_bytes=1MB", names: "split_bytes" },
    { argv: "config set down_after_ms=1m30", names: "down_after_ms" },
    { argv: "config set split_qps=1s", names: "split_qps" },
    { argv: "config get a b", names: "too many arguments: b: see kvorum config get --help" },
    { argv: "rebalance --force", names: "--force" },
  ])("kvorum $argv: 2, names $names", async ({ argv, names }) => {
    const { code, err } = await fixture.kvorum(argv.split(" "));
    expect(code).toBe(2);
    expect(err).toContain(names);
    expect(fixture.requests).toEqual([]);
  });
});

const plan = {
  plan: "p9",
  steps: [
    { shard: 4, action: "move", from: "n4", to: "n2", reason: "n4 leaves", bytes: 1_048_576, eta_ms: 4_000 },
    {
      shard: 12,
      action: "transfer_leader",
      from: "n4",
      to: "n1",
      reason: "n4 leaves",
      bytes: 0,
      eta_ms: 500,
    },
  ],
  blockers: [],
  imbalance: { before: 0.25, after: 0.031 },
  eta_ms: 4_500,
  reason: "n4 is emptied",
};

describe("plans", () => {
  it("--dry-run shows the steps, their cost and effect, and how to apply the plan", async () => {
    fixture.respond = () => ok(plan);
    const { code, out } = await fixture.kvorum(["nodes", "decommission", "n4", "--dry-run"]);
    expect(code).toBe(0);
    expect(fixture.requests.map(({ url }) => url)).toEqual(["/v1/admin/nodes/n4/decommission?dry_run=true"]);
    expect(out.split("\n")).toEqual([
      "2 steps, 1.0 MiB, about 4.5 s",
      "SHARD  ACTION           FROM  TO    BYTES    ETA  REASON",
      "    4  move             n4    n2  1.0 MiB  4.0 s  n4 leaves",
      "   12  transfer_leader  n4    n1      0 B  0.5 s  n4 leaves",
      "imbalance 25.0 % → 3.1 %",
      "n4 is emptied",
      "nothing was changed; to apply this plan, repeat the command with --plan p9",
      "",
    ]);
    expect(JSON.parse((await fixture.kvorum(["rebalance", "--dry-run", "--json"])).out)).toEqual(plan);
  });

  it("blockers are listed in a dry run and in a rejection", async () => {
    const blockers = [
      { node: "n1", shard: 4, reason: "only two nodes are left" },
      { reason: "start a node" },
    ];
    fixture.respond = () => ok({ ...plan, blockers });
    const dry = await fixture.kvorum(["nodes", "decommission", "n4", "--dry-run"]);
    expect(dry.out).toContain("blocked by:\n  n1, shard 4: only two nodes are left\n  start a node\n");
    expect(dry.out).not.toContain("--plan");
    fixture.respond = () => problem(409, "blocked", { blockers, outcome: "not_applied" });
    expect(await fixture.kvorum(["nodes", "decommission", "n4"])).toMatchObject({
      code: 1,
      out: "",
      err: "kvorum: blocked: because (not applied)\n  n1, shard 4: only two nodes are left\n  start a node\n",
    });
  });

  it("a rebalance can be applied in spite of its blockers, so its dry run names the plan", async () => {
    fixture.respond = () => ok({ ...plan, blockers: [{ reason: "n5 is down" }] });
    expect((await fixture.kvorum(["rebalance", "--dry-run"])).out).toMatch(/n5 is down.*--plan p9\n$/s);
  });

  it("a blocker that only repeats the error is printed once", async () => {
    fixture.respond = () => problem(409, "blocked", { blockers: [{ reason: "because" }] });
    expect((await fixture.kvorum(["keyspaces", "create", "a"])).err).toBe("kvorum: blocked: because\n");
  });

  it("a plan without steps gives the reason", async () => {
    fixture.respond = () => ok({ plan: "p1", steps: [], blockers: [], reason: "the cluster is balanced" });
    expect((await fixture.kvorum(["rebalance"])).out).toBe("nothing to do: the cluster is balanced\n");
  });
});

describe("a long operation", () => {
  const states = [
    { state: "running", progress: 0, steps_done: 0, steps_total: 4, eta_ms: 8_000 },
    { state: "running", progress: 0, steps_done: 0, steps_total: 4, eta_ms: 8_000 },
    { state: "running", progress: 0.5, steps_done: 2, steps_total: 4, eta_ms: 4_000, blocked_by: "n4's log" },
    { state: "done", progress: 1, steps_done: 4, steps_total: 4, eta_ms: 0 },
  ];

  it("prints progress lines on stderr if that is not a terminal", async () => {
    operating(...states);
    expect(await fixture.kvorum(["shards", "split", "7"])).toEqual({
      code: 0,
      out: "split shard 7\n",
      err: "0 %, 0/4 steps, about 8.0 s left\n50 %, 2/4 steps, about 4.0 s left, waiting: n4's log\n",
    });
  });

  it("shows a bar on a terminal, which never wraps and is erased at the end", async () => {
    operating(...states);
    const { err } = await fixture.kvorum(["shards", "split", "7"], { terminal: true });
    expect(err).toContain("[############------------] 50 %, 2/4 steps");
    expect(err.endsWith("\r\u001b[K")).toBe(true);
    for (const line of err.split("\r\u001b[K")) expect(line.length).toBeLessThan(80);
  });

  it("is printed as JSON with --json", async () => {
    operating(...states);
    expect(JSON.parse((await fixture.kvorum(["shards", "split", "7", "--json"])).out)).toEqual({
      id: "5",
      ...states[3],
    });
  });

  it("--no-wait prints how to follow it", async () => {
    operating(...states);
    const { out } = await fixture.kvorum(["shards", "split", "7", "--no-wait"]);
    expect(out).toBe("started operation 5; follow it with: kvorum operations wait 5\n");
    expect(fixture.requests).toHaveLength(1);
    expect(await fixture.kvorum(["operations", "wait", "5"])).toMatchObject({
      code: 0,
      out: "operation 5 is done\n",
    });
  });

  it.each([
    { state: "failed", err: "kvorum: operation 5 failed: n4 is down\n" },
    { state: "cancelled", err: "kvorum: operation 5 was cancelled: n4 is down\n" },
  ])("exits with 1 if its state is $state", async ({ state, err }) => {
    operating({ state, detail: "n4 is down" });
    expect(await fixture.kvorum(["shards", "split", "7"])).toEqual({ code: 1, out: "", err });
  });

  it("is polled again if placement has no leader", async () => {
    let seen = 0;
    fixture.respond = ({ method }) => {
      if (method !== "GET") return ok({ operation: "5" }, 202);
      seen += 1;
      return seen < 4 ? problem(503, "unavailable") : ok({ id: "5", state: "done" });
    };
    expect(await fixture.kvorum(["shards", "split", "7"])).toMatchObject({
      code: 0,
      out: "split shard 7\n",
    });
  });

  it("exits with 5 after a long outage, and with 3 if the operation is unknown", async () => {
    fixture.respond = ({ method }) =>
      method === "GET" ? problem(503, "unavailable") : ok({ operation: "5" }, 202);
    expect((await fixture.kvorum(["shards", "split", "7"])).code).toBe(5);
    fixture.respond = () => problem(404, "not_found");
    expect((await fixture.kvorum(["operations", "wait", "5"])).code).toBe(3);
  });
});

describe("a change with an unknown outcome", () => {
  it("is retried at the next address with the same idempotency key", async () => {
    let first = true;
    fixture.respond = () => {
      const broke = first;
      first = false;
      return broke ? "hang up" : ok({ operation: "5", state: "done" }, 202);
    };
    const { code } = await fixture.kvorum([
      "shards",
      "split",
      "7",
      "--no-wait",
      "--url",
      `${fixture.url},${fixture.url}`,
    ]);
    expect(code).toBe(0);
    const ids = fixture.requests.map(({ headers }) => headers["idempotency-key"]);
    expect(ids).toHaveLength(2);
    expect(new Set(ids).size).toBe(1);
  });

  it("stays unknown if the next address only rejects it", async () => {
    let first = true;
    fixture.respond = () => {
      const broke = first;
      first = false;
      return broke ? "hang up" : problem(503, "unavailable", { outcome: "not_applied" });
    };
    const argv = ["shards", "split", "7", "--url", `${fixture.url},${fixture.url}`];
    expect((await fixture.kvorum(argv)).code).toBe(6);
  });
});

describe("lists", () => {
  it("operations show what they are waiting for", async () => {
    const items = [
      {
        id: "5",
        kind: "move_replica",
        state: "running",
        progress: 0.456,
        eta_ms: 61_000,
        reason: "r",
        blocked_by: "a turn",
      },
      { id: "4", kind: "split", state: "failed", progress: 1, eta_ms: 0, reason: "r", detail: "no leader" },
    ];
    fixture.respond = () => ok({ items, cursor: null });
    const { out } = await fixture.kvorum(["operations", "--state", "running"]);
    expect(fixture.requests[0]?.url).toBe("/v1/admin/operations?state=running");
    const lines = out.split("\n");
    expect(lines[1]).toMatch(/5 +move_replica +running +45 % +61 s +- +r; waiting: a turn$/);
    expect(lines[2]).toMatch(/4 +split +failed +100 % +- +- +r; no leader$/);
  });

  it("shards can be filtered", async () => {
    fixture.respond = () => ok({ items: [], cursor: null });
    await fixture.kvorum(["shards", "--node", "n1", "--state", "leaderless", "--keyspace", "users"]);
    expect(fixture.requests[0]?.url).toBe("/v1/admin/shards?keyspace=users&node=n1&state=leaderless");
  });

  it("keyspaces", async () => {
    fixture.respond = () =>
      ok({
        items: [{ name: "default", partition: "hash", slots: 256, shards: 16, replicas: 3, tier: "auto" }],
      });
    expect((await fixture.kvorum(["keyspaces"])).out).toMatch(
      /^NAME.*\ndefault +hash +256 +16 +3 +auto +off +- +none +- +-\n$/,
    );
  });
});

it("status shows the bytes and the share of reads of each tier", async () => {
  const hot = { nodes: 6, bytes: 2048, read_share: 0.9 };
  const tiers = {
    hot,
    warm: { ...hot, nodes: 5, read_share: 0.1 },
    cold: { nodes: 1, bytes: 0, read_share: 0 },
  };
  fixture.respond = () => ok({ ...healthyCluster, tiers: { ...tiers, misplaced_replicas: 2 } });
  expect((await fixture.kvorum(["status"])).out).toMatch(
    /^hot .*KiB in memory, 90.0 % of reads\nwarm .*KiB on 5 nodes, 10.0 % of reads\ncold .* on 1 node, 0.0 % of reads\nmisplaced +2 replicas/m,
  );
});

it("status dates an outage, and names routine changes and the internal keyspace", async () => {
  const outage = { since: "2026-01-01T00:00:00Z", or_earlier: false };
  const user = { ...healthyConditions.user, unavailable: 1, changing: 2 };
  const internal = { ...healthyConditions.internal, degraded: 1 };
  fixture.respond = () => ok({ ...healthyCluster, shard_conditions: { user, internal, outage } });
  expect((await fixture.kvorum(["status"])).out).toMatch(
    /^unavailable +1 shard, since 2026-01-01T00:00:00Z\nchanging +2 shards .*\ninternal +1 unhealthy shard of/m,
  );
});

it("why shows the location and the decisions", async () => {
  fixture.respond = () =>
    ok({
      shard: 3,
      leader: "n1",
      replicas: ["n1", "n2", "n3"],
      epoch: { version: 2, conf_version: 5 },
      decisions: [{ at: "2026-01-01T00:00:00Z", kind: "split", reason: "256 MiB" }],
    });
  const { out } = await fixture.kvorum(["why", "a b", "--keyspace", "users"]);
  expect(fixture.requests[0]?.url).toBe("/v1/admin/why?key=a%20b&keyspace=users");
  expect(out).toContain("replicas  n1,n2,n3\n");
  expect(out).toContain("2026-01-01T00:00:00Z  split: 256 MiB\n");
});

describe("nodes can-stop (R72)", () => {
  const blockers = [{ shard: 7, reason: "would have 1 of 3 voters: n3 is down" }];
  const blocked = problem(409, "blocked", { blockers });

  it("exits with 1 and the reasons, and with --within waits through a block and an outage", async () => {
    fixture.respond = () => blocked;
    for (const flags of [[], ["--within", "2s"]]) {
      const { code, err } = await fixture.kvorum(["nodes", "can-stop", "n1", ...flags]);
      expect([code, err]).toEqual([
        1,
        expect.stringContaining("shard 7: would have 1 of 3 voters: n3 is down"),
      ]);
    }
    const responses = [blocked, problem(503, "unavailable", { retryable: false })];
    fixture.respond = () => responses.shift() ?? ok({ name: "n1", reason: "why" });
    const outcome = await fixture.kvorum(["nodes", "can-stop", "n1", "--within", "1m"]);
    expect(outcome).toMatchObject({ code: 0, out: "n1 can be stopped: why\n" });
  });
});
