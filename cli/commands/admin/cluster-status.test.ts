import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { CliFixture } from "../../testing/fixture.ts";

let fixture: CliFixture;

beforeEach(async () => {
  fixture = await CliFixture.open();
});
afterEach(() => fixture.close());

describe.each(['{"status":"ok"}', '{"items":[],"nodes":3,"version":1}', "[]", "null", '"hello"'])(
  "against a server that responds with %s",
  (body) => {
    const cause = "the response is not the status of a cluster: is this a Kvorum node?";
    beforeEach(() => {
      fixture.respond = () => ({ body });
    });

    it.each(["status", "status --json"])("%s names the cause", async (command) => {
      const outcome = await fixture.kvorum(command.split(" "));
      expect(outcome).toMatchObject({ code: 1, out: "", err: expect.stringContaining(cause) });
    });
  },
);

describe("under a placement leader of the first release", () => {
  const cluster = {
    cluster: "test",
    cluster_id: "5f0c2a9e7b1d4c36",
    version: 1,
    placement: { leader: "n2", term: 1, members: ["n1", "n2", "n3"] },
    nodes: { up: 2, suspect: 0, down: 1, draining: 0 },
    shards: { total: 1, healthy: 0, under_replicated: 1, leaderless: 0 },
    can_lose: { nodes: 0, reason: "placement has 2 of 3 voters up" },
    config: {},
  };
  const node = { name: "n3", id: 3, state: "down", liveness: "down", membership: "active", labels: {} };
  const cause = "the placement leader n2 runs an older release, at cluster version 1";

  beforeEach(() => {
    fixture.respond = ({ url }) => ({
      body: JSON.stringify(url === "/v1/admin/nodes" ? { items: [node], cursor: null } : cluster),
    });
  });

  it("status and doctor name the leader", async () => {
    const err = expect.stringContaining(cause);
    expect(await fixture.kvorum(["status"])).toMatchObject({ code: 1, out: "", err });
    expect(await fixture.kvorum(["doctor"])).toMatchObject({ code: 1, out: expect.stringContaining(cause) });
  });

  it("status --json and nodes print what the leader sends", async () => {
    const out = `${JSON.stringify(cluster)}\n`;
    expect(await fixture.kvorum(["status", "--json"])).toMatchObject({ code: 0, out });
    expect(await fixture.kvorum(["nodes"])).toMatchObject({
      code: 0,
      out: expect.stringMatching(/^n3 +3 +down/m),
    });
  });

  it.each([
    ["no body", [{ status: 204, body: "" }]],
    [
      "an operation",
      [
        { status: 202, body: '{"operation":"5"}' },
        { body: '{"id":"5","state":"running"}' },
        { body: '{"id":"5","state":"done"}' },
      ],
    ],
  ])("nodes rm --force accepts a response with %s", async (_, responses) => {
    fixture.respond = () => responses.shift()!;
    const outcome = await fixture.kvorum(["nodes", "rm", "n3", "--force"]);
    expect(outcome).toMatchObject({ code: 0, out: "removed n3 permanently\n" });
  });
});
