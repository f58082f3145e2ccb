import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { CliFixture, closedUrl, type MockRequest, type MockResponse } from "../../testing/fixture.ts";

let fixture: CliFixture;

beforeEach(async () => {
  fixture = await CliFixture.open();
});

afterEach(() => fixture.close());

const group = (id: number, hasQuorum: boolean): object => ({
  id,
  has_quorum: hasQuorum,
  leader: null,
  leaderless_since: null,
  replicas: ["n1", "n2", "n3"],
});

const closed = new URL(await closedUrl()).host;
const lastSeenAt = "2026-11-21T09:46:24.821Z";
/** The view of n3 when the other two nodes are down. It has never received a heartbeat from n2. */
const view = {
  node: "n3",
  at: "2026-11-21T09:50:00.000Z",
  cluster_id: "c",
  nodes: [
    { name: "n1", http: closed, up: false, heard_at: lastSeenAt },
    { name: "n2", http: closed, up: false, heard_at: null },
  ],
  groups: [group(0, false), group(1, false), group(2, false), group(3, true)],
};

function alone({ url }: MockRequest): MockResponse {
  if (url === "/v1/local") return { body: JSON.stringify(view) };
  const problem = { code: "unavailable", detail: "placement has no leader", retryable: false };
  return { status: 503, body: JSON.stringify(problem) };
}

describe("without a quorum", () => {
  it("status advises no restart if the only responding node has lost NATS", async () => {
    fixture.respond = (request) =>
      request.url === "/v1/local"
        ? { body: JSON.stringify({ ...view, nats_connected: false }) }
        : alone(request);
    const { out } = await fixture.kvorum(["status"]);
    expect(out).toContain("n3 is running, but not connected to NATS");
    expect(out).not.toContain("restart");
  });

  const nodeTable = [
    "NODE  STATE        LAST HEARD                HTTP",
    `n1    unreachable  ${lastSeenAt}  ${closed}`,
    `n2    unreachable  -                         ${closed}`,
    "n3    responding   now                       -",
  ];
  const shards = "2 of 3 shards on the responding nodes have no quorum: 1, 2";
  const advice =
    "to fix this, restart n1, n2 with the existing data, or repair the network between the nodes";

  it.each(["status", "nodes"])(
    "%s lists the unreachable nodes and the groups without a quorum, and gives advice",
    async (name) => {
      fixture.respond = alone;
      const { code, out, err } = await fixture.kvorum([name]);
      expect({ code, err }).toEqual({ code: 5, err: "kvorum: unavailable: placement has no leader\n" });
      expect(out.split("\n").slice(0, 4)).toEqual(nodeTable);
      expect(out).toContain("placement has no quorum");
      expect(out).toContain(`${shards}\n${advice}\n`);
    },
  );

  it("doctor reports the same", async () => {
    fixture.respond = alone;
    const { code, out } = await fixture.kvorum(["doctor"]);
    expect(code).toBe(1);
    expect(out).toMatch(/^failed +unreachable: n1, n2\n/);
    for (const line of [...nodeTable, shards, advice]) expect(out).toContain(`failed   cluster: ${line}\n`);
  });

  it("status lists the unreachable nodes before the others", async () => {
    fixture.respond = (request) =>
      request.url === "/v1/local" ? { body: JSON.stringify({ ...view, node: "n0" }) } : alone(request);
    expect((await fixture.kvorum(["status"])).out).toMatch(/^NODE.*\nn1 .*\nn2 .*\nn0 /);
  });

  it("--json prints each node's view", async () => {
    fixture.respond = alone;
    const { out } = await fixture.kvorum(["status", "--json"]);
    expect(JSON.parse(out)).toEqual(view);
  });

  it("reports that no member of placement responds", async () => {
    const groups = view.groups.slice(1);
    fixture.respond = (request) =>
      request.url === "/v1/local" ? { body: JSON.stringify({ ...view, groups }) } : alone(request);
    expect((await fixture.kvorum(["status"])).out).toContain("no member of placement responds");
  });

  it("prints only the error if no node has a local view", async () => {
    fixture.respond = () => ({ status: 503, body: "{}" });
    expect(await fixture.kvorum(["status"])).toMatchObject({ code: 5, out: "" });
  });
});
