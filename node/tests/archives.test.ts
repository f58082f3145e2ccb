import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from "vitest";
import { type ApiType, archiveLimits, placementGroup, reportText } from "#proto";
import { parseTokenFile, type TokenRule } from "#router/http";
import { nodeValues } from "../server/metrics.ts";
import { ServedCluster } from "../testing/served-cluster.ts";

const tokens = parseTokenFile(
  "t-ada ada:admin\nt-backup backup:read\nt-shop shop:write shop/",
) as TokenRule[];
const archive = "5b1c9e0f7a2d4c6e8b3f1a0d9c7e5b42";
const id = "5b1c9e0f7a2d";
let cluster: ServedCluster;
let url: string;

async function send(line: string, token = "ada", body?: object) {
  const [method, path] = line.split(" ");
  const headers = { authorization: `Bearer t-${token}`, "content-type": "application/json" };
  const request = { method: method!, headers, ...(body && { body: JSON.stringify(body) }) };
  const response = await cluster.settled(fetch(`${url}/v1/admin/${path}`, request));
  return { status: response.status, body: JSON.parse(await response.text()) };
}

beforeAll(async () => {
  cluster = new ServedCluster();
  url = await cluster.listen({ tokens });
});
afterAll(() => cluster.close());

describe("the cluster's record of an archive (R94)", () => {
  const report = (more: object = {}, token = "backup") => {
    const to = cluster.clock.wallMicros();
    return send("POST archives", token, {
      ...{ archive, cluster: cluster.model?.state.cluster?.id, location: "s3://b/p" },
      ...{ restorable: { from: 7, to }, gaps: [], gap_count: 0, gap_ms: 0, lag_ms: 500, check_age_ms: 1_000 },
      ...more,
    });
  };
  const shown = async (): Promise<ApiType<"Archive">> =>
    (await send("GET cluster", "backup")).body.archives[0];
  const leader = () => [...cluster.nodes].find(([, node]) => node.placement.leads)!;

  it("takes a report from a read token, for one log entry and no idempotency or audit record", async () => {
    expect((await send("GET cluster")).body.archives).toEqual([]);
    const counts = () => {
      const { once, audit } = cluster.model!.state;
      return [leader()[1].host.view(placementGroup)!.applied, once.size, audit.rows.size] as const;
    };
    const [applied, ...records] = counts();
    const gaps = [{ from: 8, to: 2_008, reason: "why" }];
    expect(await report({}, "ada")).toEqual({ status: 200, body: { id } });
    await report({ keyspace: "users", gaps, gap_count: 3, gap_ms: 2_500 });
    cluster.clock.advance(6_000);
    expect(counts()).toEqual([applied + 2, ...records]);
    expect(await shown()).toMatchObject({ id, state: "ok", by: "backup", keyspace: "users", gaps });
    expect(JSON.stringify((await send("GET archives", "backup")).body)).not.toContain(archive);
    expect(nodeValues(leader()[1], 0)).toMatchObject({
      kvorum_archive_ok: { [id]: 1 },
      kvorum_archive_gaps: { [id]: 3 },
      kvorum_archive_gap_seconds: { [id]: 2.5 },
      kvorum_archive_partial: { [id]: 1 },
      kvorum_archive_first_timestamp_seconds: { [id]: 7e-6 },
    });
  });

  it.each<[object, string, string]>([
    [{ restorable: undefined }, "starting", "no time is restorable"],
    [{ lag_ms: 130_000, error: "a segment: down" }, "lagging", "130 s cannot be restored; a segment: down"],
    [{ check_age_ms: undefined }, "unchecked", "first check"],
    [{ check_age_ms: 1_200_000 }, "unchecked", "20 min ago"],
    [{ damaged: true, loss: { time: 9, detail: "x is missing" } }, "damaged", "x is missing"],
    [{ error: "pruning: denied" }, "ok", "pruning: denied"],
    [{ restorable: { from: 7, to: 4e15 } }, "ok", "ahead of the clock, at 2096-10-02"],
    [{ stopped: true }, "stopped", `kvorum archives forget ${id}`],
  ])("judges %j as %s", async (fields, state, problem) => {
    await report(fields);
    expect(await shown()).toMatchObject({ state, problem: expect.stringContaining(problem) });
  });

  it("shows a loss for a day after a new base", async () => {
    const lostAgo = async (hours: number) => {
      await report({ loss: { time: cluster.clock.wallMicros() - hours * 3.6e9, detail: "x is missing" } });
      return (await shown()).problem;
    };
    expect([await lostAgo(23), await lostAgo(25)]).toEqual([
      expect.stringContaining("x is missing"),
      undefined,
    ]);
  });

  it("rejects a guessed id, another cluster, a restricted token, and text that is long or has escapes", async () => {
    const before = await shown();
    const statuses = [
      await report({ archive: id.padEnd(32, "0") }),
      await report({ cluster: "other" }),
      await report({}, "shop"),
      await send(`DELETE archives/${id}`, "backup"),
      await send(`POST archives/${id}/base`, "backup"),
      await report({ by: "ada" }),
      await report({ location: "x".repeat(401) }),
      await report({ error: "\u001b[2J" }),
    ].map(({ status }) => status);
    expect(statuses).toEqual([409, 409, 403, 403, 403, 400, 400, 400]);
    expect((await shown()).restorable).toEqual(before.restorable);
    expect((await report({ error: reportText(`a\n  b\u001b${"😀".repeat(500)}`) })).status).toBe(200);
  });

  it("keeps a request for a base until the archiver has served that very one", async () => {
    await send(`POST archives/${id}/base`);
    const first = (await report()).body.base_request;
    await send(`POST archives/${id}/base`);
    const second = (await report({ base_served: first })).body.base_request;
    expect(second).toBeGreaterThan(first);
    expect((await shown()).base_request).toBe(second);
    expect((await report({ base_served: second })).body).toEqual({ id });
    expect((await send("POST archives/unknown/base")).status).toBe(404);
  });

  it("tells a live archiver from a silent one after all clocks have stepped back by an hour", {
    tags: ["slow"],
  }, async () => {
    const { clock } = cluster;
    const wallMicros = clock.wallMicros.bind(clock);
    await report();
    const stepped = vi.spyOn(clock, "wallMicros").mockImplementation(() => wallMicros() - 3.6e9);
    onTestFinished(() => stepped.mockRestore());
    const stateAfter = async (ms: number) => {
      clock.advance(ms);
      return (await shown()).state;
    };
    expect(await stateAfter(1_000)).toBe("silent");
    await report();
    expect([await stateAfter(1_000), await stateAfter(archiveLimits.silentMs)]).toEqual(["ok", "silent"]);
  });

  it("finds the archiver silent, also after the leader has changed and all nodes have restarted", async () => {
    await report();
    const names = [...cluster.nodes.keys()];
    for (const name of names) cluster.crash(name);
    cluster.clock.advance(archiveLimits.silentMs);
    for (const name of names) cluster.start(name);
    cluster.until("healthy", () => cluster.isHealthy);
    expect(await shown()).toMatchObject({
      state: "silent",
      problem: expect.stringContaining("silent since"),
    });
    expect(nodeValues(leader()[1], 0)).toMatchObject({ kvorum_archive_ok: { [id]: 0 } });
  });

  it("holds 16 archives, and has room again after one is forgotten", async () => {
    const other = (n: number) => report({ archive: n.toString(16).padEnd(32, "f") });
    for (let n = 1; n < archiveLimits.archivesMax; n++) expect((await other(n)).status).toBe(200);
    expect((await other(0)).body.detail).toContain("kvorum archives forget");
    expect((await send(`DELETE archives/${id}`)).status).toBe(200);
    expect((await other(0)).status).toBe(200);
    expect((await send("GET archives")).body.items).toHaveLength(archiveLimits.archivesMax);
  });
});

describe("the contact of a standby's replayer (R94)", () => {
  const contact = (more: object = {}, follower = "f") =>
    send("PUT standby/contact", "ada", {
      follower,
      archive: { location: "/a", end: 200, restorable_end: 200, read_age_ms: 0, ...more },
    });
  const status = async (): Promise<ApiType<"Standby">> => (await send("GET standby")).body;
  const claim = async (follower: string) => {
    const position = { id: "p", serial: 1, phase: "following", archive, follower, time: 100 };
    await send("POST standby/changes", "ada", { revision: (await status()).revision, position, changes: [] });
  };

  it("counts only for the position's replayer", async () => {
    expect((await contact()).status).toBe(409);
    await send("PUT standby", "ada", {});
    await claim("earlier");
    expect([(await contact()).status, (await contact({}, "earlier")).status]).toEqual([409, 200]);
    await claim("f");
    expect(await status()).not.toHaveProperty("contact");
    expect((await status()).warning).toContain("no report");
  });

  it("shows the archive's end, and warns if that is unknown or in a gap", async () => {
    await contact();
    expect(await status()).toMatchObject({ state: "following", contact: { archive: { end: 200 } } });
    expect(await status()).not.toHaveProperty("warning");
    cluster.clock.advance(15_000);
    expect((await status()).warning).toMatch(/silent for 1\d s/);
    const values = nodeValues(cluster.any, 0);
    expect(values.kvorum_standby_contact_age_seconds).toBeGreaterThanOrEqual(15);
    expect(values.kvorum_standby_archive_end_timestamp_seconds).toBe(200e-6);
    await contact({ read_age_ms: 30_000, error: "the store is down" });
    expect((await status()).warning).toMatch(/not looked .* \(the store is down\)/);
    await contact({ restorable_end: 150 });
    expect((await status()).warning).toContain("ends in a gap");
  });

  it.each([
    [{ stopped: false, end: 100, restorable_end: 100 }, {}, "still advances"],
    // The report of a replayer of 0.11.0.
    [{ last_write: 1, end: 100, restorable_end: 100 }, {}, "still advances"],
    [{ stopped: true }, {}, "but the archive ends at"],
    [{ stopped: true, end: 50, restorable_end: 50 }, {}, "but the archive ends at"],
    [{ stopped: true, restorable_end: 100 }, {}, "in a gap"],
    [{ stopped: true, end: 100, restorable_end: 100, read_age_ms: 30_000 }, {}, "not looked"],
    [{ stopped: true }, { until: 101 }, "before until"],
  ])("%j prevents the promotion %j", async (report, promotion, why) => {
    expect((await contact(report)).status).toBe(200);
    const { status, body } = await send("POST promote", "ada", promotion);
    expect([status, body.detail]).toEqual([409, expect.stringContaining(why)]);
  });

  it("is named by a promotion before the end", async () => {
    await contact();
    const { body } = await send("POST promote", "ada", { until: 100 });
    expect(body).toMatchObject({ state: "primary", warning: expect.stringContaining("were not applied") });
    expect((await contact()).status).toBe(409);
  });
});
