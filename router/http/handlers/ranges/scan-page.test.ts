import { describe, expect, it, onTestFinished } from "vitest";
import { VirtualClock } from "#runtime";
import { httpFixtures } from "../../testing/fixture.ts";

const createFixture = httpFixtures(onTestFinished);
const keys = Array.from({ length: 10 }, (_, i) => `k${i}`);
const headers = { host: "localhost" };

/** A server whose only principal is limited to chunks of three keys, each from another shard. */
function limitedFixture(valueBytes = 1): ReturnType<typeof createFixture> {
  const fixture = createFixture({ clock: new VirtualClock() });
  const account = fixture.accounts.of({ name: "(anonymous)" });
  account.scanChunk = ({ size, read }) => read({ ...size, limit: Math.min(3, size.limit) }, () => {});
  const stored = { revision: 1, contentType: "", value: Buffer.alloc(valueBytes, "v") };
  fixture.onScan = ({ range, limit, maxBytes }) => {
    const left = keys.filter((key) => key >= Buffer.from(range.start).toString());
    const count = Math.max(1, Math.min(limit, Math.floor(maxBytes / (valueBytes + 66))));
    const items = left.slice(0, count).map((key) => ({ key: Buffer.from(key), stored }));
    const rest = left[count] === undefined ? {} : { rest: Buffer.from(left[count]) };
    return { kind: "scanned", items, ...rest, clockMicros: 1, shards: [fixture.scans.length], nodes: [1] };
  };
  return fixture;
}

function keysOf(body: string): string[] {
  return (JSON.parse(body) as { items: { key: string }[] }).items.map(({ key }) => key);
}

describe("R86: the page of a principal that is limited to its share", () => {
  it("is read in chunks, and is as long as any other", async () => {
    const { server, scans } = limitedFixture();
    const first = await server.inject({ url: "/v1/scan?limit=8", headers });
    expect([keysOf(first.body), scans.map(({ limit }) => limit)]).toEqual([keys.slice(0, 8), [3, 3, 2]]);
    expect(String(first.headers["kvorum-shard"]).split(/, ?/)).toEqual(["1", "2", "3"]);
    const last = await server.inject({ url: `/v1/scan?cursor=${first.json().cursor}`, headers });
    expect([keysOf(last.body), last.json().cursor]).toEqual([keys.slice(8), null]);
  });

  it("stays within the size of a page", async () => {
    const page = await limitedFixture(1_000_000).server.inject({ url: "/v1/scan", headers });
    expect(keysOf(page.body)).toEqual(keys.slice(0, 4));
  });

  it("ends with a cursor before a chunk that fails", async () => {
    const fixture = limitedFixture();
    const { onScan, server, scans } = fixture;
    const failure = { kind: "failed", code: "unavailable", detail: "", attempts: 1 } as const;
    fixture.onScan = (intent) => (scans.length === 2 ? failure : onScan(intent));
    const first = await server.inject({ url: "/v1/scan", headers });
    const last = await server.inject({ url: `/v1/scan?cursor=${first.json().cursor}`, headers });
    expect([keysOf(first.body), keysOf(last.body)]).toEqual([keys.slice(0, 3), keys.slice(3)]);
  });
});

describe("the page of a level", () => {
  /** A server with ten prefixes, each of which fills a read. */
  function levelFixture(
    fixture = createFixture({ clock: new VirtualClock() }),
  ): ReturnType<typeof createFixture> {
    const stored = { revision: 1, contentType: "", value: Buffer.of() };
    fixture.onScan = ({ range }) => {
      const name = keys.find((key) => `${key}/` >= Buffer.from(range.start).toString());
      const found = name && {
        items: [{ key: Buffer.from(`${name}/a`), stored }],
        rest: Buffer.from(`${name}/b`),
      };
      return { kind: "scanned", items: [], ...found, clockMicros: 1, shards: [1], nodes: [1] };
    };
    return fixture;
  }
  const prefixes = keys.map((key) => ({ prefix: `${key}/` }));

  it("R86: passes each read through the principal's share", async () => {
    const { server, scans } = levelFixture(limitedFixture());
    const page = await server.inject({ url: "/v1/scan?delimiter=/&limit=4", headers });
    expect([page.json().items, scans.map(({ limit }) => limit)]).toEqual([
      prefixes.slice(0, 4),
      [3, 3, 2, 1],
    ]);
  });

  it("ends before a shard that is unavailable, whose error the next page gets", async () => {
    const fixture = levelFixture();
    const { onScan, server, scans } = fixture;
    const failure = { kind: "failed", code: "unavailable", detail: "", attempts: 1 } as const;
    fixture.onScan = (intent) => (scans.length > 2 ? failure : onScan(intent));
    const { items, cursor } = (await server.inject({ url: "/v1/scan?delimiter=/", headers })).json();
    const next = await server.inject({ url: `/v1/scan?delimiter=/&cursor=${cursor}`, headers });
    expect([items, next.json().code]).toEqual([prefixes.slice(0, 2), "unavailable"]);
  });

  it("ends with a cursor after 500 ms", async () => {
    const clock = new VirtualClock();
    const fixture = levelFixture(createFixture({ clock }));
    const { onScan, server } = fixture;
    fixture.onScan = (intent) => {
      clock.advance(200);
      return onScan(intent);
    };
    const first = (await server.inject({ url: "/v1/scan?delimiter=/", headers })).json();
    const next = (
      await server.inject({ url: `/v1/scan?delimiter=/&cursor=${first.cursor}`, headers })
    ).json();
    expect([first.items, next.items]).toEqual([prefixes.slice(0, 3), prefixes.slice(3, 6)]);
  });
});
