import { describe, expect, it } from "vitest";
import { decodeTxnResponse, emptyTxn, encodeIdempotencyLimits, encodeTxn, type KvOperation } from "#proto";
import { TimeWatermark } from "../dedup/time-watermark.ts";
import { ReplicaFixture, testCommand } from "../testing/replica-fixture.ts";
import { decodeEntry, encodeEntry } from "./entry.ts";

const nowMs = 1_800_000_000_000;
const minuteMs = 60_000;
const hourMs = 60 * minuteMs;
const key = Buffer.from("k");
const body = encodeTxn({ ...emptyTxn, then: [{ kind: "increment", key, by: 1 }] }, (same) => same);

let serial = 0;
function withKey(timeMs: number): KvOperation {
  const digits = timeMs.toString(16).padStart(12, "0");
  const id = `${digits.slice(0, 8)}-${digits.slice(8)}-7000-8000-${`${++serial}`.padStart(12, "0")}`;
  return { kind: "txn", body, id };
}
function inSession(startedMs: number): KvOperation {
  const session = `${++serial}`.padStart(16, "0");
  return { kind: "txn", body, client: { session, sequence: 1, lowestUnanswered: 1, startedMs } };
}

function newReplica(steppedS: number | undefined): ReplicaFixture {
  const replica = new ReplicaFixture();
  replica.steppedS = steppedS;
  replica.apply(nowMs * 1_000, encodeIdempotencyLimits({ keepMs: 24 * hourMs, keepPerShard: 2 }));
  return replica;
}

/** Applies the write, and reloads the replica. @returns "applied", "replayed", or the rejection's reason */
function send(replica: ReplicaFixture, operation: KvOperation, wallMs: number): string {
  const sequence = ++serial;
  const attempt = { sequence, lowestUnanswered: sequence, deadlineMicros: 2 ** 52 };
  const result = replica.one(wallMs * 1_000, testCommand({ key, operation, attempt }));
  replica.reload();
  if (result?.kind !== "evaluated") throw new Error(`unexpected ${result?.kind}`);
  const response = decodeTxnResponse(result.response);
  if (response.kind === "id_rejected") return response.reason;
  return result.replayed ? "replayed" : "applied";
}

/** Writes enough keys for a sweep, and lets 12 minutes pass so that sessions are idle. @returns the time */
function evict(replica: ReplicaFixture, fromMs: number, forMs = 12 * minuteMs): number {
  for (let i = 1; i <= 70; i++) send(replica, withKey(fromMs + i), fromMs + i);
  send(replica, withKey(fromMs + forMs), fromMs + forMs);
  return fromMs + forMs;
}

describe.each([
  ["a UUIDv7", withKey],
  ["a client session", inSession],
])("a write with %s", (_, writeAt) => {
  it("R113: works after 0.8.0 has left a watermark in the future, and no retry is applied again", () => {
    const replica = newReplica(undefined);
    const [old, future] = [writeAt(nowMs), writeAt(nowMs + 8 * hourMs)];
    expect(send(replica, old, nowMs)).toBe("applied");
    expect(send(replica, future, nowMs + 8 * hourMs)).toBe("applied");
    evict(replica, nowMs + 8 * hourMs);
    const laterMs = nowMs + 20 * minuteMs;
    expect(send(replica, writeAt(laterMs), laterMs)).toBe("expired");

    replica.steppedS = 0;
    const fresh = writeAt(laterMs - 100);
    const results = [fresh, fresh, old, future].map((write) => send(replica, write, laterMs));
    expect(results).toEqual(["applied", "replayed", "expired", "expired"]);
  });

  it("R113: is not applied again after the clocks were behind", () => {
    const replica = newReplica(0);
    const write = writeAt(nowMs);
    send(replica, write, nowMs);
    const laterMs = evict(replica, nowMs);
    const behindMs = nowMs - 8 * hourMs;
    expect(send(replica, writeAt(behindMs), behindMs)).toBe("applied");
    expect([send(replica, write, behindMs), send(replica, write, laterMs)]).toEqual(["expired", "expired"]);
  });

  it("R113: from a moment with clocks ahead is not applied again when that time arrives", () => {
    const replica = newReplica(8 * 3_600);
    const aheadMs = nowMs + 8 * hourMs;
    const write = writeAt(aheadMs);
    expect(send(replica, write, aheadMs)).toBe("applied");
    evict(replica, aheadMs, 5_000);
    replica.steppedS = 0;
    const laterMs = evict(replica, nowMs + 5_000);
    expect(send(replica, writeAt(laterMs), laterMs)).toBe("applied");
    expect(send(replica, write, aheadMs)).not.toBe("applied");
    expect(send(replica, writeAt(aheadMs + 1), aheadMs + 1)).toBe("applied");
  });
});

describe("a suspended watermark", () => {
  function suspended(): TimeWatermark {
    const watermark = new TimeWatermark();
    watermark.raise(nowMs + hourMs);
    watermark.follow(nowMs * 1_000);
    return watermark;
  }

  it("R113: rejects no write in flight when the clock runs past it", () => {
    const watermark = suspended();
    for (let wallMs = nowMs; wallMs < nowMs + 2 * hourMs; wallMs += 1_000) {
      watermark.follow(wallMs * 1_000);
      expect(watermark.ms).toBeLessThanOrEqual(wallMs - 5_000);
    }
    expect([watermark.ms, watermark.suspension()]).toEqual([nowMs + hourMs, undefined]);
  });

  it("R113: of a merge's source does not displace the target's watermark", () => {
    const [target, source] = [new TimeWatermark(), new TimeWatermark()];
    target.raise(nowMs - 1);
    source.raise(nowMs + hourMs);
    target.absorb(source, { wallMicros: nowMs * 1_000, steadyMicros: nowMs * 1_000 });
    expect([target.ms, target.suspension()]).toEqual([nowMs - 1, [nowMs, nowMs + hourMs]]);
  });
});

it.each([
  ["0205000000000000000100000007", { isBounded: false }],
  ["030500000000000000020100000100000007", { isBounded: true, steppedS: 258 }],
  ["040500000000000000020100000100000007", { isBounded: true, steppedS: 258, keepsJson: true }],
])("R11: the stored entry %s keeps its meaning", (hex, flags) => {
  const data = Uint8Array.from(Buffer.from(hex, "hex"));
  expect(decodeEntry(data)).toEqual({ stampMicros: 5, commands: [Uint8Array.of(7)], ...flags });
});

it("an entry with steps has pinned bytes", () => {
  const entry = { stampMicros: 5, steppedS: 258, commands: [Uint8Array.of(7)] };
  expect(Buffer.from(encodeEntry(entry)).toString("hex")).toBe("050500000000000000020100000100000007");
});
