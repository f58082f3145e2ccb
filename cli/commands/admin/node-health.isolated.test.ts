// @module-tag slow

import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { healthyCluster } from "../../testing/documents.ts";
import { CliFixture, problem } from "../../testing/fixture.ts";

let fixture: CliFixture;

beforeEach(async () => {
  fixture = await CliFixture.open();
});
afterEach(() => {
  vi.useRealTimers();
  fixture.close();
});

const node = (name: string, more: object = {}): object => ({
  name,
  liveness: "up",
  membership: "active",
  heartbeat_age_ms: 100,
  labels: { host: name.charAt(0) },
  ...more,
});
const suspect = { liveness: "suspect", heartbeat_age_ms: 4_000 };
const listings = (): number => fixture.requests.filter(({ url }) => url === "/v1/admin/nodes").length;
const linesOf = async (command: string): Promise<string[]> =>
  (await fixture.kvorum([command])).out.split("\n").map((line) => line.replaceAll(/ +/g, " "));

/** Each listing takes the next list, and the last one repeats. */
function respondWith(cluster: object, ...lists: (readonly object[])[]): void {
  fixture.respond = ({ url }) => {
    if (url === "/v1/admin/keyspaces") return { body: '{"items":[]}' };
    if (url !== "/v1/admin/nodes") return { body: JSON.stringify({ ...healthyCluster, ...cluster }) };
    return { body: JSON.stringify({ items: lists.length > 1 ? lists.shift() : lists[0] }) };
  };
}

it("status and doctor begin with the nodes of a stopped host, and exit with 0", async () => {
  const empty = [{ nodes: ["b-2"], cause: "unusable", reason: "b-2 is suspect" }];
  respondWith({ empty_nodes: empty }, [node("b-1", suspect), node("a-1"), node("b-2", suspect)]);
  const text =
    "b-1, b-2 on host b (suspect, last report 4 s ago): start them, or check their connection to NATS";
  expect((await linesOf("status"))[0]).toBe(`unreachable ${text}`);
  const lines = await linesOf("doctor");
  expect(lines[0]).toBe(`warning unreachable: ${text}`);
  expect(lines.join()).not.toContain("empty nodes");
  for (const command of ["status", "doctor"]) expect((await fixture.kvorum([command])).code).toBe(0);
});

it("a healthy cluster is listed once, even if a decommissioned node is stopped", async () => {
  respondWith({}, [node("a-1"), node("b-1", { ...suspect, membership: "decommissioned" })]);
  expect((await linesOf("status"))[0]).toMatch(/^cluster /);
  expect(listings()).toBe(1);
});

it("once one node is suspect, the others count as up only after another report", async () => {
  const stopped = node("b-1", suspect);
  const recent = node("b-2", { heartbeat_age_ms: 700 });
  // The stopped clock makes the report older than the command under any load.
  vi.useFakeTimers({ toFake: ["performance"] });
  respondWith({}, [stopped, recent], [stopped, node("b-2", suspect)]);
  expect((await linesOf("status"))[0]).toContain("b-1, b-2 on host b (suspect,");
});

it.each([
  ["is late", { heartbeat_age_ms: 600_000 }, "not yet suspect, last report 10 min ago"],
  ["has not reported to a new leader", { heartbeat_age_ms: null }, "not yet suspect"],
  ["has just joined", { liveness: "suspect", joining: true, heartbeat_age_ms: null }, "suspect"],
])("a node that %s is named, unless it reports during the wait", async (_, state, text) => {
  const late = node("n1", { ...state, labels: {} });
  respondWith({}, [late]);
  expect((await linesOf("status"))[0]).toContain(`unreachable n1 (${text}): start it`);
  respondWith({}, [late], [node("n1")]);
  expect((await linesOf("status"))[0]).toMatch(/^cluster /);
});

it("each kind of trouble is named once, and only damage fails doctor", async () => {
  const nodes = [
    node("a-1", { ailment: "low_space" }),
    node("b-1", { clock_off: true }),
    node("c-1", { liveness: "down", membership: "draining", heartbeat_age_ms: null, ailment: "slow_disk" }),
  ];
  respondWith({}, nodes);
  expect((await fixture.kvorum(["doctor"])).code).toBe(0);
  respondWith({}, [...nodes, node("d-1", { liveness: "down", damage: "bad block" })]);
  expect((await linesOf("status")).slice(0, 5).join("\n")).toMatch(
    /^unreachable c-1 on host c \(down, draining\).*\ndamaged d-1: bad.*\ndisk a-1 \(low_space\): .*\nclock b-1: .*\ncluster /,
  );
  expect(await fixture.kvorum(["doctor"])).toMatchObject({
    code: 1,
    out: expect.stringMatching(/^warning +unreachable: .*\nfailed +damage: .*\nwarning +node disk: a-1/),
  });
});

it("a slow node and saturated nodes are named with their cause and remedy (R39, R124)", async () => {
  const saturated = {
    cores: 0.21,
    capacity_cores: 0.22,
    saturation: { cause: "no_room", detail: "add nodes" },
  };
  const slowness = { round_trip_ms: 210, peers_round_trip_ms: 2 };
  respondWith({}, [node("a-1", { slowness }), node("b-1", saturated), node("c-1", saturated)]);
  const load = "b-1 (21/22% of a core), c-1 (21/22% of a core): add nodes";
  expect((await linesOf("status")).slice(0, 2)).toEqual([
    expect.stringMatching(/^slow a-1 \(round trips of 210 ms, its peers' of 2 ms\): .* check its conn/),
    `saturated ${load}`,
  ]);
  expect((await linesOf("doctor"))[1]).toBe(`warning load: ${load}`);
});

it("both say so if the nodes cannot be listed", async () => {
  fixture.respond = ({ url }) =>
    url.includes("nodes")
      ? problem(403, "forbidden")
      : { body: JSON.stringify({ ...healthyCluster, items: [] }) };
  expect((await linesOf("status"))[0]).toMatch(/^not checked the state of each node is unknown: forbidden/);
  expect((await linesOf("doctor"))[0]).toMatch(/^warning nodes: the state of each node is unknown/);
});

it("status --json prints the server's document, and lists no nodes", async () => {
  respondWith({ nodes: { suspect: 1 } }, [node("b-1", suspect)]);
  const document = { ...healthyCluster, nodes: { suspect: 1 } };
  expect((await fixture.kvorum(["status", "--json"])).out).toBe(`${JSON.stringify(document)}\n`);
  expect(listings()).toBe(0);
});
