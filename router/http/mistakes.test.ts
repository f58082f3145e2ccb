// @module-tag slow
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { encodeFrames, multiplexType } from "#client/shared";
import type { Method } from "./api/operation.ts";
import { pathKinds, type QueryName, queryKinds } from "./api/parameters.ts";
import { resources } from "./api/resources.ts";
import { httpFixtures } from "./testing/fixture.ts";

const createFixture = httpFixtures(onTestFinished);

interface Request {
  readonly query?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: unknown;
}

const put = { put: { key: "k", value: "v", ttl: "1h", if_revision: 7 } };

/**
 * A valid request for each operation that changes something, by its id. A new operation must be added here.
 */
const valid: Readonly<Record<string, Request>> = {
  putKey: { body: "v" },
  changeKey: { query: "increment=1" },
  deleteKey: {},
  batch: { body: { ops: [{ delete: { key: "k", if_revision: 7 } }] } },
  transact: { body: { if: [{ key: "k", revision: 7 }], then: [put], else: [{ delete: { key: "k" } }] } },
  reserve: { body: { id: "0123456789abcdef", keys: [{ key: "k" }], ttl: "1s", age_ms: 7, exclusive: true } },
  multiplex: {
    headers: { "content-type": multiplexType },
    body: Buffer.from(encodeFrames([{ head: "DELETE /v1/kv/k", body: "" }])),
  },
  deleteRange: { query: "start=a" },
  undo: { query: "start=a&since=1772366400000000" },
  grantLease: { body: { ttl: "1h" } },
  revokeLease: {},
  renewLease: {},
  openSnapshot: { body: { keyspaces: ["default"], prefix: "a", ttl: "1m" } },
  deleteSnapshot: {},
  removeSnapshot: {},
  renewSnapshot: { body: {} },
  changeNode: { body: { labels: { zone: "a" }, weight: 2 } },
  removeNode: {},
  compactNode: { body: {} },
  drainNode: { body: { for: "1h", plan: "7" } },
  undrainNode: { body: {} },
  decommissionNode: { body: { plan: "7" } },
  recommissionNode: { body: {} },
  splitShard: { body: { ways: 2 } },
  mergeShards: { body: { with: 8 } },
  transferLeader: { body: { to: "n2" } },
  moveReplica: { body: { from: "n1", to: "n2" } },
  scatterShard: { body: {} },
  rebalance: { body: { plan: "7" } },
  cancelOperation: {},
  changeSettings: { body: { merge_enabled: true } },
  createKeyspace: { body: { name: "a", shards: 2 } },
  changeKeyspace: { body: { tier: "cold" } },
  removeKeyspace: {},
  compactLogs: { body: {} },
  enterStandby: { body: { serial: 1 } },
  applyStandbyChanges: {
    body: {
      revision: 7,
      position: { id: "a", serial: 1, phase: "following", time: 7 },
      changes: [{ keyspace: "a", key: "k", value: "v", expires_ms: 7 }],
    },
  },
  changeStandbyKeyspace: { body: { revision: 7, create: { name: "a" } } },
  reportStandbyContact: {
    body: { follower: "a", archive: { location: "a", end: 7, restorable_end: 7, read_age_ms: 7 } },
  },
  reportArchive: {
    body: {
      ...{ archive: "a".repeat(32), cluster: "c", location: "a", restorable: { from: 7, to: 7 }, lag_ms: 7 },
      ...{ gaps: [{ from: 7, to: 7, reason: "r" }], gap_count: 1, gap_ms: 7 },
    },
  },
  requestArchiveBase: { body: {} },
  forgetArchive: {},
  startScrub: { body: { shard: 7 } },
  cancelScrub: {},
  promote: { body: { force: true } },
  closeCluster: { body: { source: "a", replaces: "b" } },
  openCluster: { body: { source: "a", revision: 7, force: true } },
  raiseFloor: { body: { keyspace: "a", revision: 7 } },
  importHashes: {
    body: { tokens: [{ name: "a", sha256: "a".repeat(64), grants: [{ role: "read" }], created: 7 }] },
  },
  createToken: { body: { name: "a", grants: [{ role: "read", keyspace: "a", prefix: "a" }] } },
  changeToken: { body: { grants: [{ role: "read" }] } },
  rotateToken: { body: { overlap: "1h" } },
  revokeToken: {},
};

/** The mistakes that reach the router. */
const passed: Readonly<Record<string, readonly Request[]>> = {
  // Each frame has its own timeout, and this one is not used.
  multiplex: [{ ...valid["multiplex"], query: "&timeout=" }],
  // A replayer of another release reports other fields of its archive.
  reportStandbyContact: [
    {
      body: {
        follower: "a",
        archive: { location: "a", end: 7, restorable_end: 7, read_age_ms: 7, misspelt: [] },
      },
    },
  ],
  // A null list is an empty one.
  transact: ["then", "else"].map((name) => ({
    body: { ...(valid["transact"]?.body as object), [name]: null },
  })),
};

const writes = Object.values(resources).flatMap((resource) =>
  (["PUT", "POST", "PATCH", "DELETE"] as const).flatMap((method) => {
    const operation = resource[method];
    const path = resource.path.replaceAll(
      /\{(\w+)\}/g,
      (_, name: keyof typeof pathKinds) => `${pathKinds[name].example}`,
    );
    return operation === undefined ? [] : [{ ...operation, method, path }];
  }),
);

/** @returns a function that sends a request, and reports whether it reached the router */
function sender(method: Method, path: string): (request: Request) => Promise<boolean> {
  const failure = { kind: "failed", code: "unavailable", detail: "", attempts: 0 } as const;
  const reached = vi.fn((_: unknown, done: (outcome: typeof failure) => void) => done(failure));
  const timed = (request: unknown, _: number, done: (outcome: typeof failure) => void): void =>
    reached(request, done);
  const fixture = createFixture({
    compatService: ({ router, services }) => {
      Object.assign(services.leases, { grant: reached, renew: reached, revoke: reached });
      Object.assign(router.snapshots, { open: reached, renew: reached, close: reached });
      Object.assign(services.reservations, { reserve: reached });
      Object.assign(router, { raiseFloor: reached });
      Object.assign(services.standby, {
        enter: timed,
        apply: timed,
        changeKeyspace: timed,
        contact: timed,
        promote: timed,
      });
      return { register: () => {} };
    },
  });
  const calls = (): number =>
    [
      fixture.writes,
      fixture.txns,
      fixture.rangeDeletes,
      fixture.undos,
      fixture.adminRequests,
      reached.mock.calls,
    ].flat().length;
  return async ({ query = "", headers, body }) => {
    const before = calls();
    const payload = body instanceof Buffer ? body : JSON.stringify(body);
    await fixture.server.inject({
      method,
      url: `${path}?${query}`,
      headers: { host: "localhost", "content-type": "application/json", ...headers },
      ...(body === undefined ? {} : { payload }),
    });
    return calls() > before;
  };
}

/**
 * Copies of a JSON value with one mistake each: an unknown field, or a field that is null or of another type.
 */
function mistakesIn(value: unknown): unknown[] {
  if (typeof value !== "object" || value === null) return [];
  const replaced = (name: string, field: unknown): unknown =>
    Array.isArray(value) ? value.with(Number(name), field) : { ...value, [name]: field };
  const inFields = Object.entries(value).flatMap(([name, field]) => {
    const others = [null, [[]], typeof field === "string" ? false : "7"];
    return [...others, ...mistakesIn(field)].map((wrong) => replaced(name, wrong));
  });
  return Array.isArray(value) ? inFields : [...inFields, { ...value, misspelt: [] }];
}

it("the table has every operation that changes something", () => {
  expect(Object.keys(valid).sort()).toEqual(writes.map(({ id }) => id).sort());
});

describe("a request with a mistake changes nothing", () => {
  it.each(writes)("$id", async ({ id, method, path, query: names = [], headers: known = [] }) => {
    const send = sender(method, path);
    const request = valid[id] ?? {};
    expect(await send(request), "the valid request").toBe(true);
    const withQuery = (more: string): Request => ({ ...request, query: `${request.query ?? ""}&${more}` });
    const withHeader = (name: string, text: string): Request => ({
      ...request,
      headers: { ...request.headers, [name]: text },
    });
    // An empty key, prefix or start is valid in a query, and the range delete has its own test.
    const isBytes = (name: QueryName): boolean => queryKinds[name].kind === "bytes" && name !== "end";
    const mistakes = [
      withQuery("misspelt=1"),
      withQuery("timeout=1s&timeout=2s"),
      ...names.filter((name) => !isBytes(name)).map((name) => withQuery(`${name}=`)),
      ...known.map((name) => withHeader(name, "")),
      ...(known.includes("If-None-Match") ? ['"*"', '""', '"undefined"'] : []).map((tag) =>
        withHeader("If-None-Match", tag),
      ),
      ...(known.includes("Idempotency-Key") ? [withHeader("Idempotency-Key", "a, b")] : []),
      ...(!known.includes("If-Match") &&
      (method === "DELETE" || ["batch", "transact", "multiplex"].includes(id))
        ? [withHeader("If-Match", '"7"')]
        : []),
      ...(request.body instanceof Buffer ? [] : mistakesIn(request.body)).map((body) => ({
        ...request,
        body,
      })),
    ];
    const accepted: Request[] = [];
    for (const mistake of mistakes) if (await send(mistake)) accepted.push(mistake);
    expect(accepted).toEqual(passed[id] ?? []);
  });
});

it("a range delete takes what released clients send, and nothing that widens it by accident", async () => {
  const send = sender("DELETE", "/v1/scan");
  for (const query of [
    "prefix=a&all=true",
    "prefix=&all=true",
    "start=a",
    "start=&end=b",
    "start=a&end=&all=true",
  ])
    expect(await send({ query, body: {} }), query).toBe(true);
  for (const query of [
    "start=a&end=",
    "end=",
    "start=",
    "prefix=a&end=b",
    "prefix=a&prefix=",
    "prefx=a&all=true",
  ])
    expect(await send({ query }), query).toBe(false);
  expect(await send({ query: "start=a", body: { end: "b" } })).toBe(false);
});
