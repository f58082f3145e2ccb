import { expect, it } from "vitest";
import type { KvorumOptions } from "../kvorum.ts";
import { type Behaviour, ClientFixture } from "../testing/fixture.ts";

/** A client whose servers advertise `members`. `overrides` replaces the behaviour of single servers. */
function following(members: string[], options: KvorumOptions = {}) {
  const f = new ClientFixture({
    urls: "http://lb",
    token: "secret",
    discovery: true,
    batching: false,
    ...options,
  });
  const cluster = {
    members,
    overrides: {} as Record<string, Behaviour>,
    addresses: undefined as Behaviour | undefined,
  };
  f.answer = ({ server, what }) => {
    const override = cluster.overrides[server];
    if (override) return override;
    if (what === "GET /readyz") return { headers: { "kvorum-served-by": server, "kvorum-cluster": "ours" } };
    if (what !== "GET /v1/addresses") return { body: { revision: 1 } };
    const nodes = cluster.members.map((address) => ({ name: address, address }));
    return cluster.addresses ?? { body: { cluster_id: "ours", nodes } };
  };
  /** Makes a call after `ms`, and lets the refresh that it may have started end. */
  const callAfter = async (ms: number): Promise<string | undefined> => {
    f.advance(ms);
    expect(await f.settle(f.kv.put("a", 1))).toMatchObject({ revision: 1 });
    const served = f.received.findLast(({ what }) => what.startsWith("PUT"))?.server;
    await f.settle(new Promise<void>((resolve) => f.after(100, resolve)));
    return served;
  };
  const withToken = () => [
    ...new Set(f.received.filter(({ headers }) => headers.has("authorization")).map(({ server }) => server)),
  ];
  return { f, cluster, callAfter, withToken };
}

const refused = { fails: "ECONNREFUSED" };

it("follows the cluster after all given and all first learnt nodes were replaced", async () => {
  const { cluster, callAfter } = following(["n1", "n2"], { urls: "http://n1" });
  await callAfter(0);
  cluster.members = ["n1", "n2", "n3"];
  await callAfter(10_000);
  cluster.members = ["n3", "n4"];
  cluster.overrides = { n1: refused, n2: refused };
  expect(await callAfter(0)).toBe("n3");
  await callAfter(1_000);
  cluster.overrides["n3"] = refused;
  expect(await callAfter(0)).toBe("n4");
});

it("prefers the nodes to the given address, and falls back to it", async () => {
  const { cluster, callAfter } = following(["n1", "n2"]);
  expect([await callAfter(0), await callAfter(0)]).toEqual(["lb", "n1"]);
  cluster.overrides = { n1: refused, n2: refused };
  expect(await callAfter(0)).toBe("lb");
  cluster.overrides = {};
  await callAfter(1_000);
  expect(await callAfter(0)).toBe("n1");
});

it.each<[string, Behaviour]>([
  ["a node of another cluster", { headers: { "kvorum-served-by": "n1", "kvorum-cluster": "theirs" } }],
  ["another node", { headers: { "kvorum-served-by": "n9", "kvorum-cluster": "ours" } }],
  ["another program", { body: "ok" }],
  ["a server with an untrusted certificate", { fails: "UNABLE_TO_VERIFY_LEAF_SIGNATURE" }],
])("R123: sends no token to %s at an advertised address, and warns", async (_, behaviour) => {
  const { f, cluster, callAfter, withToken } = following(["n1"]);
  cluster.overrides = { n1: behaviour };
  for (let i = 0; i < 3; i++) await callAfter(10_000);
  expect(f.trail).toContain("n1 GET /readyz");
  expect(withToken()).toEqual(["lb"]);
  expect(f.warnings).toEqual([expect.stringContaining("--advertise")]);
});

it("R123: verifies an address again after it has failed", async () => {
  const { f, cluster, callAfter, withToken } = following(["n1"]);
  await callAfter(0);
  cluster.overrides = { n1: refused };
  await callAfter(0);
  cluster.overrides = { n1: { body: "another program" } };
  f.received.length = 0;
  for (let i = 0; i < 3; i++) await callAfter(10_000);
  expect(withToken()).toEqual(["lb"]);
});

it("R123: uses TLS if any given address does, and only the host and port of an advertised address", async () => {
  const requested = new Set<string>();
  const nodes = ["n1:7401", "n2/path", "user@n3", "n4?", "[::1]:7401", ""].map((address) => ({
    name: "n",
    address,
  }));
  const fetch = (url: string) => {
    requested.add(url.replace(/\/v1.*/, ""));
    return Promise.resolve(Response.json({ cluster_id: "ours", nodes, revision: 1 }));
  };
  const { callAfter } = following([], { urls: "http://plain,https://secure", fetch });
  await callAfter(0);
  expect([...requested].sort()).toEqual([
    "http://plain",
    "https://[::1]:7401/readyz",
    "https://n1:7401/readyz",
  ]);
});

it("asks at most every ten seconds, probes a node once, and keeps no timer", async () => {
  const { f, callAfter } = following(["n1", "n2"], { leaderRouting: false });
  for (let i = 0; i < 25; i++) await callAfter(900);
  const count = (path: string) => f.trail.filter((request) => request.endsWith(path)).length;
  expect([count("/v1/addresses"), count("/readyz"), f.timersAtMs]).toEqual([3, 2, []]);
});

it.each([404, 409])(
  "keeps the given addresses of an older cluster, which responds with %d",
  async (status) => {
    const { f, cluster, callAfter } = following(["n1"]);
    cluster.addresses = { status, body: {} };
    expect([await callAfter(0), await callAfter(2_000), f.warnings]).toEqual(["lb", "lb", []]);
  },
);

it("contacts only the given addresses by default", async () => {
  const { f, callAfter } = following(["n1"], { discovery: undefined });
  await callAfter(0);
  expect(f.trail).toEqual(["lb PUT /v1/kv/a"]);
});
