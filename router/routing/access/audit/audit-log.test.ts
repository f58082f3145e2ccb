import { expect, it } from "vitest";
import type { AuditEntry } from "#proto";
import { seededRandom, silentLogger, VirtualClock } from "#runtime";
import { AuditLog, samplesMax, sampleWindowMs } from "./audit-log.ts";
import { auditQueueMax, auditWaitMs } from "./outbox.ts";
import { auditTarget } from "./text.ts";

const actor = { by: "app", address: "192.0.2.7", protocol: "http" };
const event = { ...actor, type: "data", operation: "deleteRange", target: "" } as const;

/** An audit log whose placement commits each request after 2 ms, while it is up. */
function fixture() {
  const clock = new VirtualClock();
  const placement = { isUp: true, requests: 0, entries: new Map<string, AuditEntry>() };
  const lines: object[] = [];
  const log = new AuditLog({
    server: "n1",
    clock,
    random: seededRandom(1),
    logger: { ...silentLogger, info: (fields) => lines.push(fields) },
    admin: ({ audit = [] }, timeoutMs, done) => {
      placement.requests += 1;
      if (!placement.isUp)
        return void clock.after(timeoutMs, () => done({ kind: "error", code: "unavailable", detail: "" }));
      clock.after(2, () => {
        for (const entry of audit) placement.entries.set(entry.key, entry);
        done({ kind: "ok", status: 200, body: {} });
      });
    },
  });
  const waitsMs: number[] = [];
  const operate = (): void => {
    const [trail, startMs] = [log.begin(event), clock.nowMs()];
    log.whenStored(trail, () => {
      waitsMs.push(clock.nowMs() - startMs);
      if (placement.isUp) expect(placement.entries.has(trail.entry.key)).toBe(true);
      log.end(trail, { outcome: "ok", count: 1 });
    });
  };
  return { clock, placement, lines, log, waitsMs, operate, stored: () => [...placement.entries.values()] };
}

it("R84: concurrent operations share commits, and each starts after its record is stored", () => {
  const { clock, placement, operate, stored } = fixture();
  for (let i = 0; i < 1_000; i++) operate();
  clock.advance(100);
  expect(stored().filter(({ outcome }) => outcome === "ok")).toHaveLength(1_000);
  expect(placement.requests).toBeLessThanOrEqual(12);
});

it("a sequential caller costs one commit per operation", () => {
  const { clock, placement, operate, waitsMs } = fixture();
  for (let i = 0; i < 50; i++) {
    operate();
    clock.advance(5);
  }
  expect([placement.requests, new Set(waitsMs)]).toEqual([50, new Set([2])]);
});

it("R84: without placement only the first operation waits, the queue is bounded, and the gap is recorded", () => {
  const { clock, placement, log, lines, operate, waitsMs, stored } = fixture();
  placement.isUp = false;
  operate();
  clock.advance(auditWaitMs);
  for (let i = 0; i < auditQueueMax + 9; i++) operate();
  log.record({ ...event, type: "admin" }, { outcome: "ok" });
  expect([waitsMs[0], new Set(waitsMs.slice(1))]).toEqual([auditWaitMs, new Set([0])]);
  expect([log.queued, log.stats.dropped]).toEqual([auditQueueMax + 1, 10]);
  expect(lines).toHaveLength(2 * (auditQueueMax + 10) + 1);
  placement.isUp = true;
  clock.advance(5_000);
  expect([log.queued, stored().length, stored().findIndex(({ type }) => type === "admin") < 200]).toEqual([
    0,
    auditQueueMax + 2,
    true,
  ]);
  expect(stored().at(-1)).toMatchObject({ operation: "dropRecords", type: "data", count: 10 });
  operate();
  clock.advance(5);
  expect(waitsMs.at(-1)).toBe(2);
});

it("R84: the gap is recorded in full, also if its queue is still full when placement returns", () => {
  const { clock, placement, log, stored } = fixture();
  placement.isUp = false;
  for (let i = 0; i < auditQueueMax + 10; i++) log.record(event, { outcome: "ok" });
  for (let i = 0; i < auditQueueMax; i++) log.record({ ...event, type: "admin" }, { outcome: "ok" });
  placement.isUp = true;
  clock.advance(5_000);
  const gaps = stored().filter(({ operation }) => operation === "dropRecords");
  expect([gaps, log.stats.dropped]).toMatchObject([[{ type: "data", count: 10 }], 10]);
});

it("R84: a flood of rejections costs a bounded number of records and log lines, and is counted exactly", () => {
  const { clock, log, lines, stored } = fixture();
  for (let i = 0; i < 4_000; i++) {
    log.rejectCredentials("http", `2001:db8::${i % 1_000}`, true);
    if (i % 200 === 0) clock.advance(1_000);
  }
  clock.advance(sampleWindowMs);
  expect([stored().length, log.stats.rejectedCredentials.http]).toEqual([samplesMax + 1, 4_000]);
  expect(stored().reduce((sum, { count = 0 }) => sum + count, 0)).toBe(4_000);
  expect(lines.length).toBeLessThan(6 * (samplesMax + 1));
});

it.each<[unknown, string]>([
  ["users/", "users/"],
  ["", '""'],
  ['a b="c"\\', String.raw`"a b=\"c\"\\"`],
  ["é\n\x1b[2J\u009b\u202e\u2028", String.raw`"é\u{a}\u{1b}[2J\u{9b}\u{202e}\u{2028}"`],
  [Uint8Array.of(97, 255, 0), String.raw`"a\xff\x00"`],
  [{ zone: "\u202e" }, String.raw`{"zone":"\u{202e}"}`],
  ["x".repeat(5_000), `"${"x".repeat(256)}"…`],
])("R84: users' text stays text (%#)", (value, text) => {
  expect(auditTarget([["v", value]])).toBe(`v=${text}`);
});

it("a target is bounded", () => {
  const target = auditTarget(Array.from({ length: 100 }, () => ["v", "😀".repeat(1_000)]));
  expect([Buffer.byteLength(target) < 1_030, target.endsWith(" …")]).toEqual([true, true]);
});
