import { expect, it } from "vitest";
import type { KvorumOptions } from "../kvorum.ts";
import { type Behaviour, ClientFixture, problem } from "../testing/fixture.ts";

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
    id: "ours",
    /** Stands for the processes of all nodes. */
    process: "a",
    members,
    overrides: {} as Record<string, Behaviour>,
    addresses: undefined as Behaviour | undefined,
  };
  f.answer = ({ server, what, headers: sent }) => {
    const override = cluster.overrides[server];
    if (override) return override;
    const headers = { "kvorum-served-by": server, "kvorum-cluster": cluster.id };
    // The id of a recovered cluster starts with that of its source.
    if (!cluster.id.startsWith(sent.get("kvorum-cluster") ?? "")) return misdirected(cluster.id);
    if (sent.get("kvorum-masked-token")?.startsWith(`${cluster.process}.`) === false)
      return { ...problem(421, "misdirected", { retryable: true }), headers };
    const pad = `${cluster.process}.${f.received.length}.${"ff".repeat(Number(sent.get("kvorum-pad")))}`;
    if (what === "GET /readyz") return { headers: { ...headers, "kvorum-pad": pad } };
    if (what !== "GET /v1/addresses") return { headers, body: { revision: 1 } };
    const nodes = cluster.members.map((address) => ({ name: address, address }));
    return cluster.addresses ?? { headers, body: { cluster_id: cluster.id, nodes } };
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
    ...new Set(
      f.received.filter(({ headers }) => `${[...headers]}`.includes("secret")).map(({ server }) => server),
    ),
  ];
  return { f, cluster, callAfter, withToken };
}

const refused = { fails: "ECONNREFUSED" };
const misdirected = (id: string): Behaviour =>
  problem(421, "misdirected", { retryable: true, detail: `this is ${id}` });
const probed = (name: string, id: string): Behaviour => ({
  headers: { "kvorum-served-by": name, "kvorum-cluster": id, "kvorum-pad": "b.1." },
});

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
  ["a node of another cluster", misdirected("theirs")],
  ["another node", probed("n9", "ours")],
  ["a node of 0.10.0", { headers: { "kvorum-served-by": "n1", "kvorum-cluster": "ours" } }],
  ["another program", { body: "ok" }],
  ["a server with an untrusted certificate", { fails: "UNABLE_TO_VERIFY_LEAF_SIGNATURE" }],
])("R123: sends no token to %s at an advertised address, and warns", async (_, behaviour) => {
  const { f, cluster, callAfter, withToken } = following(["n1"]);
  cluster.overrides = { n1: behaviour };
  for (let i = 0; i < 3; i++) await callAfter(10_000);
  expect(new Set(f.trail.filter((request) => request.startsWith("n1")))).toEqual(new Set(["n1 GET /readyz"]));
  expect(withToken()).toEqual(["lb"]);
  expect(f.warnings).toEqual([expect.stringContaining("--advertise")]);
});

const strangers: [string, Behaviour, string][] = [
  ["another cluster", misdirected("theirs"), "not_applied"],
  ["a server of 0.10.0", problem(401, "unauthenticated"), "not_applied"],
  ["a program that has no such page", { status: 404 }, "not_applied"],
  ["a program that always fails", { status: 500 }, "unknown"],
  ["a program that accepts everything", { body: { revision: 7 } }, "unknown"],
];

it.each(strangers)("R123, R137: leaves an address that %s takes while it is idle", async (_, behaviour) => {
  const { f, cluster, callAfter, withToken } = following(["n1"]);
  await callAfter(0);
  expect(await callAfter(0)).toBe("n1");
  cluster.overrides = { n1: behaviour };
  f.received.length = 0;
  for (const idleMs of [5_000, 1_000, 60_000]) expect(await callAfter(idleMs)).toBe("lb");
  expect(f.trail.filter((request) => request.startsWith("n1 PUT"))).toHaveLength(1);
  expect(withToken()).toEqual(["lb"]);
});

it.each(strangers)(
  "R24: without retries, a write to %s fails with a true outcome",
  async (name, behaviour, outcome) => {
    const code = name === "another cluster" ? "misdirected" : "unavailable";
    const { f, cluster, callAfter } = following(["n1"], { retry: false });
    await callAfter(0);
    await callAfter(0);
    cluster.overrides = { n1: behaviour };
    expect(await f.settle(f.kv.put("a", 1))).toMatchObject({ code, retryable: true, outcome });
  },
);

it("R123: masks each token with a pad of its own, and gets a new pad after a restart", async () => {
  let token = "secret";
  const { f, cluster, callAfter } = following(["n1"], { token: () => token, retry: false });
  await callAfter(0);
  const maskedNow = async (): Promise<string[]> => {
    expect(await callAfter(0)).toBe("n1");
    return f.received.at(-1)!.headers.get("kvorum-masked-token")!.split(".");
  };
  const first = await maskedNow();
  expect(Buffer.from(Buffer.from(first[2]!, "hex").map((byte) => byte ^ 0xff)).toString()).toBe("secret");
  expect(await maskedNow()).toEqual(first);
  token = "secret-2";
  expect((await maskedNow())[1]).not.toBe(first[1]);
  cluster.process = "b";
  expect((await maskedNow())[0]).toBe("b");
});

it("recovers after all nodes were down together, although its given address stays dead", async () => {
  const { f, cluster, callAfter } = following(["n1", "n2", "n3"], { urls: "http://n1" });
  await callAfter(0);
  cluster.overrides = { n1: refused, n2: refused, n3: refused };
  expect(await f.settle(f.kv.put("a", 1))).toMatchObject({ code: "unavailable" });
  cluster.overrides = { n1: refused };
  cluster.process = "b";
  expect([await callAfter(0), await callAfter(1_000), await callAfter(0)]).toEqual(["n2", "n2", "n2"]);
});

it.each(["http://lb", "http://n1,http://n2"])(
  "R137: through %s, follows a recovery, and then names only the recovered cluster",
  async (urls) => {
    const { f, cluster, callAfter } = following(["n1", "n2"], { urls });
    await callAfter(0);
    await callAfter(0);
    cluster.id = "ours, recovered";
    cluster.process = "b";
    await callAfter(0);
    await callAfter(10_000);
    expect(await callAfter(0)).toBe("n1");
    expect(f.received.at(-1)?.headers.get("kvorum-cluster")).toBe(cluster.id);
  },
);

it.each([
  ["http://lb", { n1: refused, n2: refused }],
  ["http://n1,http://n2", {}],
])("R137: never follows %s to another cluster, and reports that", async (urls, overrides) => {
  const { f, cluster, callAfter } = following(["n1", "n2"], { urls });
  await callAfter(0);
  await callAfter(0);
  Object.assign(cluster, { id: "theirs", process: "b", overrides });
  for (let i = 0; i < 3; i++) {
    const message = expect.stringContaining("this is theirs");
    expect(await f.settle(f.kv.put("a", 1))).toMatchObject({ message, outcome: "not_applied" });
  }
  expect(f.warnings).toContainEqual(expect.stringContaining("discovery: this is theirs"));
  Object.assign(cluster, { id: "ours", overrides: {} });
  await callAfter(0);
});

it("R137: stays in its cluster while one of its nodes responds, wherever the given address leads", async () => {
  const { f, cluster, callAfter } = following(["n1"]);
  await callAfter(0);
  const headers = { "kvorum-served-by": "n1", "kvorum-cluster": "ours", "kvorum-pad": "a.1." };
  cluster.overrides = {
    n1: { ...problem(503, "unavailable"), headers },
    lb: misdirected("theirs"),
  };
  f.received.length = 0;
  expect(await f.settle(f.kv.put("a", 1))).toBeInstanceOf(Error);
  const named = f.received
    .filter(({ what }) => what.startsWith("PUT"))
    .map((one) => one.headers.get("kvorum-cluster"));
  expect(new Set(named)).toEqual(new Set(["ours"]));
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

it("asks at most every ten seconds, probes a node once and for one pad, and keeps no timer", async () => {
  const { f, callAfter } = following(["n1", "n2"], { leaderRouting: false });
  for (let i = 0; i < 25; i++) await callAfter(900);
  const count = (path: string) => f.trail.filter((request) => request.endsWith(path)).length;
  expect([count("/v1/addresses"), count("/readyz"), f.timersAtMs]).toEqual([3, 3, []]);
});

it.each([403, 404])("keeps the given addresses if the request for the others gets %d", async (status) => {
  const { f, cluster, callAfter } = following(["n1"]);
  cluster.addresses = { status, body: {} };
  expect([await callAfter(0), await callAfter(2_000), f.warnings]).toEqual(["lb", "lb", []]);
});

it("contacts only the given addresses by default", async () => {
  const { f, callAfter } = following(["n1"], { discovery: undefined });
  await callAfter(0);
  expect(f.trail).toEqual(["lb PUT /v1/kv/a"]);
});
