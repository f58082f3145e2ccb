import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { type Answer, type Asked, CliBench, closedUrl } from "../../testing/fixture.ts";

let bench: CliBench;

beforeEach(async () => {
  bench = await CliBench.open();
});

afterEach(() => bench.close());

const group = (id: number, hasQuorum: boolean): object => ({
  ...{ id, has_quorum: hasQuorum, leader: null, leaderless_since: null },
  replicas: ["n1", "n2", "n3"],
});

const closed = new URL(await closedUrl()).host;
const heardAt = "2026-11-21T09:46:24.821Z";
/** The view of n3 when the other two nodes are down. It has never received a heartbeat from n2. */
const view = {
  ...{ node: "n3", at: "2026-11-21T09:50:00.000Z", cluster_id: "c" },
  nodes: [
    { name: "n1", http: closed, up: false, heard_at: heardAt },
    { name: "n2", http: closed, up: false, heard_at: null },
  ],
  groups: [group(0, false), group(1, false), group(2, false), group(3, true)],
};

function alone({ url }: Asked): Answer {
  if (url === "/v1/local") return { body: JSON.stringify(view) };
  const problem = { code: "unavailable", detail: "placement has no leader", retryable: false };
  return { status: 503, body: JSON.stringify(problem) };
}

describe("without a quorum", () => {
  const told = [
    "NODE  STATE        LAST HEARD                HTTP",
    `n1    unreachable  ${heardAt}  ${closed}`,
    `n2    unreachable  -                         ${closed}`,
    "n3    responding   now                       -",
  ];
  const shards = "2 of 3 shards on the responding nodes have no quorum: 1, 2";
  const advice =
    "to fix this, restart n1, n2 with the existing data, or repair the network between the nodes";

  it.each(["status", "nodes"])(
    "%s lists the unreachable nodes and the groups without a quorum, and gives advice",
    async (name) => {
      bench.answer = alone;
      const { code, out, err } = await bench.kvorum([name]);
      expect({ code, err }).toEqual({ code: 5, err: "kvorum: unavailable: placement has no leader\n" });
      expect(out.split("\n").slice(0, 4)).toEqual(told);
      expect(out).toContain("placement has no quorum");
      expect(out).toContain(`${shards}\n${advice}\n`);
    },
  );

  it("doctor reports the same", async () => {
    bench.answer = alone;
    const { code, out } = await bench.kvorum(["doctor"]);
    expect(code).toBe(1);
    for (const line of [...told, shards, advice]) expect(out).toContain(`failed   cluster: ${line}\n`);
  });

  it("--json prints each node's view", async () => {
    bench.answer = alone;
    const { out } = await bench.kvorum(["status", "--json"]);
    expect(JSON.parse(out)).toEqual(view);
  });

  it("reports that no member of placement responds", async () => {
    const groups = view.groups.slice(1);
    bench.answer = (asked) =>
      asked.url === "/v1/local" ? { body: JSON.stringify({ ...view, groups }) } : alone(asked);
    expect((await bench.kvorum(["status"])).out).toContain("no member of placement responds");
  });

  it("prints only the error if no node has a local view", async () => {
    bench.answer = () => ({ status: 503, body: "{}" });
    expect(await bench.kvorum(["status"])).toMatchObject({ code: 5, out: "" });
  });
});
