import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { healthyCluster } from "../../testing/documents.ts";
import { CliFixture, problem } from "../../testing/fixture.ts";

let fixture: CliFixture;

beforeEach(async () => {
  fixture = await CliFixture.open();
});
afterEach(() => fixture.close());

const respondWith = (body: unknown): void => {
  fixture.respond = () => ({ body: JSON.stringify(body) });
};
const changes = () => fixture.requests.filter(({ method }) => method !== "GET");

it.each([
  { flags: "--history 2d", sent: 172_800_000 },
  { flags: "--history 1h", error: "permanently deletes the versions older than 1h" },
  { flags: "--history off", error: "permanently deletes all of it" },
  { flags: "--history 0 --yes", sent: 0 },
  { flags: "--history 24", error: "expected a duration" },
  { flags: "--history=", error: "expected a duration" },
  { flags: "--yes", error: "give --tier, --history or --max-bytes" },
])(
  "keyspaces set $flags, with 24h of history and KVORUM_HISTORY=off",
  async ({ flags, sent, error = "" }) => {
    respondWith({ items: [{ name: "users", history_ms: 86_400_000 }], cursor: null });
    const environment = { KVORUM_HISTORY: "off" };
    const { code, err } = await fixture.kvorum(["keyspaces", "set", "users", ...flags.split(" ")], {
      environment,
    });
    expect([code, err]).toEqual([sent === undefined ? 2 : 0, expect.stringContaining(error)]);
    expect(changes().map(({ body }) => JSON.parse(body))).toEqual(
      sent === undefined ? [] : [{ history_ms: sent }],
    );
  },
);

it("del purges only with the flag, offers no undo, and says if the purge is not complete", async () => {
  respondWith({ deleted: 1, cursor: null });
  expect((await fixture.kvorum(["del", "k"], { environment: { KVORUM_PURGE: "1" } })).code).toBe(2);
  expect((await fixture.kvorum(["del", "--prefix", "u/", "--purge"])).err).toContain("with their history");
  await fixture.kvorum(["del", "k", "--purge"]);
  expect(changes().map(({ url }) => url)).toEqual(["/v1/kv/k?purge=true"]);

  fixture.respond = ({ url }) =>
    url.includes("cursor")
      ? problem(403, "forbidden")
      : { body: JSON.stringify({ deleted: 2, cursor: "~next" }) };
  const { code, err } = await fixture.kvorum(["del", "--prefix", "u/", "--purge", "--yes"]);
  expect([code === 0, err]).toEqual([false, expect.stringContaining("the purge is not complete")]);
  expect(err).not.toContain("undo");
  expect(changes().every(({ url }) => url.includes("purge=true"))).toBe(true);
});

it("R36: a delete stops at the first response of a full disk", async () => {
  const body = { code: "storage_full", detail: "use --purge", retryable: true, outcome: "not_applied" };
  fixture.respond = () => ({ status: 507, body: JSON.stringify(body) });
  const { code, err } = await fixture.kvorum(["del", "--prefix", "u/", "--yes"]);
  expect([code === 0, err, changes().length]).toEqual([false, expect.stringContaining("use --purge"), 1]);
});

it("R120: a purge names what still holds the values", async () => {
  const archives = [{ location: "s3://all" }, { location: "s3://other", keyspace: "other" }];
  const items = [
    { name: "n1", liveness: "up" },
    { name: "n2", liveness: "down" },
  ];
  respondWith({ deleted: 1, cursor: null, archives, items });
  const { code, err } = await fixture.kvorum(["del", "k", "--purge"]);
  expect(code).toBe(0);
  expect(err).toMatch(/archive s3:\/\/all .*node n2, which is down.*backups/s);
  expect(err).not.toMatch(/other|n1/);

  fixture.respond = ({ method }) => (method === "GET" ? problem(403, "forbidden") : { body: "{}" });
  expect(await fixture.kvorum(["del", "k", "--purge"])).toMatchObject({
    code: 0,
    err: expect.stringContaining("could not be listed"),
  });
});

describe("key history in the reports", () => {
  const dayMs = 86_400_000;
  const quiet = {
    name: "quiet",
    bytes: 1_024,
    history_ms: dayMs,
    history_bytes: 2_048,
    history_window_ms: dayMs,
  };
  const busy = {
    ...quiet,
    name: "busy",
    history_window_ms: 3_600_000,
    history_expected_ms: 14_400_000,
    history_problem: "it is too large",
  };
  async function doctor(percent: number, ...items: object[]): Promise<string[]> {
    const config = { history_disk_percent: percent };
    fixture.respond = ({ url }) => ({
      body: JSON.stringify({
        ...healthyCluster,
        config,
        items: url.includes("keyspaces") ? items : [],
        cursor: null,
      }),
    });
    return (await fixture.kvorum(["doctor"])).out.split("\n").filter((line) => line.includes(" history: "));
  }

  it("doctor passes only windows that it has checked, and advises a budget", async () => {
    expect(await doctor(25, quiet)).toEqual([expect.stringMatching(/^ok .*2.0 KiB in 1 keyspace/)]);
    expect(await doctor(25, quiet, busy, { ...quiet, history_window_ms: null })).toEqual([
      "warning  history: keyspace busy has 60 m of its 24h, and 4 h 0 m will fit: it is too large",
      expect.stringMatching(/^warning .*quiet was not checked/),
    ]);
    expect(await doctor(0, quiet)).toEqual([
      expect.stringMatching(/^warning .*set history_disk_percent=25$/),
    ]);
    expect(await doctor(0, { name: "none", history_ms: 0 })).toEqual([]);
  });

  it("keyspaces and nodes show have its size beside the live data", async () => {
    respondWith({ items: [busy], cursor: null });
    expect((await fixture.kvorum(["keyspaces"])).out).toMatch(
      /24h +1.0 KiB .* 2.0 KiB +60 m \(4 h 0 m will fit\)/,
    );
    respondWith({ name: "n1", bytes: 3_072, history_bytes: 2_048, history_budget_bytes: 4_096 });
    expect((await fixture.kvorum(["nodes", "show", "n1"])).out).toMatch(
      /live data +1.0 KiB\nkey history +2.0 KiB, of a budget of 4.0 KiB/,
    );
  });
});
