import { createHash } from "node:crypto";
import { expect, it, onTestFinished } from "vitest";
import type { ScannedRow } from "#proto";
import type { DumpPage } from "#router/routing";
import { realClock } from "#runtime";
import { parseTokenFile, type TokenRule } from "../../auth/access.ts";
import { type HttpFixture, httpFixtures } from "../../testing/fixture.ts";

const createFixture = httpFixtures(onTestFinished);

function send(fixture: HttpFixture, url: string, headers: object = {}) {
  return fixture.server.inject({ method: "GET", url, headers: { host: "localhost", ...headers } });
}

const row = (key: string, value: string | Uint8Array, expiresMs?: number): ScannedRow => ({
  key: Buffer.from(`\0\u0007${key}`),
  stored: {
    revision: 5,
    contentType: "text/plain",
    value: Buffer.from(value),
    ...(expiresMs === undefined ? {} : { expiresMs }),
  },
});

function respondWith(fixture: HttpFixture, pages: DumpPage[]): { closed: number } {
  const seen = { closed: 0 };
  fixture.onView = () => ({
    kind: "opened",
    keyspace: { id: 1, name: "default", partition: "hash", slots: 256, replicas: 3 },
    origin: 77,
    revision: 1_795_251_623_667_083,
    end: Uint8Array.of(0, 128),
    dump: {
      next: (done) => void setImmediate(() => done(pages.shift() ?? { kind: "gone", detail: "too many" })),
      close: () => {
        seen.closed += 1;
      },
    },
    shard: 7,
    servedBy: 2,
    attempts: 1,
  });
  return seen;
}

it("streams a shard as a header, its keys with their metadata, and a checksum", async () => {
  const clock = realClock();
  clock.wallMicros = () => 1_800_000_000_000_000;
  const fixture = createFixture({ clock });
  const seen = respondWith(fixture, [
    { kind: "page", rows: [row("a", "1", 1_900_000_000_000)], isLast: false },
    { kind: "page", rows: [row("b", Uint8Array.of(0xff))], isLast: true },
  ]);
  const { body, headers } = await send(fixture, "/v1/ks/default/backup?part=0040");
  expect(fixture.views).toMatchObject([{ keyspace: "default", start: Buffer.from([0, 64]) }]);
  expect(headers).toMatchObject({ "content-type": "application/x-ndjson", "kvorum-shard": "7" });
  const lines = body.split("\n");
  expect(lines.slice(0, 3).map((line) => JSON.parse(line))).toEqual([
    {
      backup: 1,
      keyspace: "default",
      partition: "hash",
      slots: 256,
      start: "0040",
      end: "0080",
      origin: 77,
      revision: 1_795_251_623_667_083,
      at: "2027-01-15T08:00:00.000Z",
    },
    {
      key: "a",
      value: "1",
      revision: 5,
      content_type: "text/plain",
      expires: "2030-03-17T17:46:40.000Z",
    },
    { key: "b", value: { base64: "/w==" }, revision: 5, content_type: "text/plain" },
  ]);
  const before = `${lines.slice(0, 3).join("\n")}\n`;
  const sha256 = createHash("sha256").update(before).digest("hex");
  expect(lines.slice(3)).toEqual([JSON.stringify({ keys: 2, sha256 }), ""]);
  expect(seen.closed).toBe(1);
});

it("R138: sends a heartbeat for a page without keys on request, outside the checksum", async () => {
  const fixture = createFixture();
  respondWith(fixture, [
    { kind: "page", rows: [], isLast: false },
    { kind: "page", rows: [row("a", "1")], isLast: true },
  ]);
  const { body } = await send(fixture, "/v1/backup", { "kvorum-heartbeat": "1" });
  const [head, heartbeat, key, last = ""] = body.split("\n");
  const sha256 = createHash("sha256").update(`${head}\n${key}\n`).digest("hex");
  expect([heartbeat, JSON.parse(last)]).toEqual(["", { keys: 1, sha256 }]);
});

it("ends with an error if the dump is lost midway, so the part cannot pass as complete", async () => {
  const fixture = createFixture();
  respondWith(fixture, [{ kind: "gone", detail: "the replica does not answer any more" }]);
  const { body } = await send(fixture, "/v1/backup");
  expect(fixture.views).toMatchObject([{ start: Uint8Array.of(0) }]);
  expect(JSON.parse(body.trim().split("\n").at(-1) ?? "")).toMatchObject({
    error: { code: "unavailable", detail: "the replica does not answer any more" },
  });
});

it("requires an unrestricted token, and reports an invalid part", async () => {
  const fixture = createFixture({ tokens: parseTokenFile("all read\nsome admin users/") as TokenRule[] });
  expect((await send(fixture, "/v1/backup", { authorization: "Bearer some" })).statusCode).toBe(403);
  const bad = await send(fixture, "/v1/backup?part=xyz", { authorization: "Bearer all" });
  expect(bad.json()).toMatchObject({ status: 400, code: "bad_parameter" });
  expect(bad.json().detail).toContain("part");
  expect(fixture.views).toEqual([]);
});
