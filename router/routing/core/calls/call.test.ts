import { describe, expect, it, vi } from "vitest";
import { appendCutResponse, ByteWriter, noBytes, type TxnOp } from "#proto";
import { invariant } from "#runtime";
import { fanOut } from "../../data/snapshots/fan-out.ts";
import { executeOps } from "../../ops.ts";
import { Fixture, respondToRead, respondToWrite, type SentCall, shard } from "../../testing/fixture.ts";

const timeoutMs = 1_000;
const key = Buffer.from("k");

const operation = (op: TxnOp) => (fixture: Fixture, done: () => void) =>
  executeOps(fixture.router, { keyspace: "default", ops: [op], timeoutMs }, done);
const read = operation({ kind: "get", key });
const write = operation({ kind: "put", key, value: key, contentType: "" });

/** Takes a snapshot's step in `count` calls to one shard. The first call to fail cancels the others. */
const steps = (count: number) => (fixture: Fixture, done: () => void) => {
  const keyspace = fixture.cache.keyspace("default");
  invariant(keyspace !== undefined, "the fixture has a keyspace");
  const step = { span: { keyspace, start: noBytes, end: noBytes }, step: { kind: "cancel", barrier: "b" } };
  const options = { deadlineMs: fixture.clock.nowMs() + timeoutMs, stopsIfVoid: true, isClosed: () => false };
  fanOut(fixture.router.context, Array(count).fill(step), options, done);
};

function completeStep(call: SentCall): void {
  const response = new ByteWriter();
  appendCutResponse(response, { clockMicros: 0, end: noBytes, result: { kind: "done" } });
  call.reply(response.take());
}

const redirect = ({ node }: SentCall) => ({ kind: "not_leader", leader: (node % 3) + 1 }) as const;
const mismatch = {
  kind: "epoch_mismatch",
  current: [shard(7, 0, 256, { epoch: { version: 2, confVersion: 1 } })],
} as const;

describe("R41: a call ends once if its response changes the routes after a stall past its deadline", () => {
  it.each<[string, typeof read, (call: SentCall) => void]>([
    ["a redirected read", read, (call) => respondToRead(call, redirect(call))],
    ["a read of another epoch", read, (call) => respondToRead(call, mismatch)],
    ["an applied write", write, (call) => respondToWrite(call, { kind: "put", revision: 1 })],
    ["a redirected write", write, (call) => respondToWrite(call, redirect(call))],
    ["a write of another epoch", write, (call) => respondToWrite(call, mismatch)],
    ["a snapshot's completed step", steps(1), completeStep],
    ["a completed step that another one cancels", steps(2), completeStep],
    ["a redirected step that another one cancels", steps(2), (call) => respondToRead(call, redirect(call))],
  ])("%s", (_, start, respond) => {
    const fixture = new Fixture([{ shard: shard(7, 0, 256) }]);
    const { cache, clock, router, rpc } = fixture;
    const done = vi.fn();
    const changed = vi.fn();
    cache.onChange(changed);
    cache.onLeaderChange(changed);
    start(fixture, done);
    const [first] = rpc.sent;
    invariant(first !== undefined, "the request was sent");

    // The stall advances the time, but no timer has run yet.
    const deadlineMs = clock.nowMs() + timeoutMs;
    vi.spyOn(clock, "nowMs").mockReturnValue(deadlineMs);
    respond(first);

    expect(changed).toHaveBeenCalled();
    expect(done).toHaveBeenCalledOnce();
    expect(router.inFlight).toBe(0);
  });
});
