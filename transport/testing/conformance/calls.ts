import { expect } from "vitest";
import { type ByteWriter, ProtocolError } from "#proto";
import { Request } from "../../rpc/request.ts";
import type { RpcResult } from "../../rpc/rpc.ts";
import { bytes, type Cases, range, text } from "./fixture.ts";

/** Records its outcome. */
class TestRequest extends Request {
  readonly body: string;
  readonly outcomes: string[] = [];

  constructor(body: string) {
    super();
    this.body = body;
  }

  write(to: ByteWriter): void {
    to.bytes(bytes(this.body));
  }

  onResponse(message: Uint8Array, start: number, end: number): void {
    this.outcomes.push(text(message.subarray(start, end)));
  }

  onFailure(reason: string, sent: boolean): void {
    this.outcomes.push(`${reason}, ${sent ? "sent" : "not sent"}`);
  }
}

/** RPC requests and responses. */
export const callCases: Cases = {
  "serves calls, including delayed responses and calls to itself": async (fixture) => {
    const a = await fixture.rpcNode({ self: "1" });
    const b = await fixture.rpcNode({ self: "2" });
    const later: (() => void)[] = [];
    for (const { rpc } of [a, b]) {
      rpc.serve(7, (from, body, reply) => reply(bytes(`${from.address}:${text(body)}`)));
      rpc.serve(8, (_, body, reply) => later.push(() => reply(new Uint8Array(body))));
    }
    const results: Record<string, RpcResult> = {};
    const call = (key: string, to: string, method: number): void =>
      a.rpc.call(to, method, bytes(key), 30_000, (result) => {
        results[key] = result;
      });
    call("far", "2", 7);
    call("self", "1", 7);
    call("slow", "2", 8);
    call("unserved", "2", 9);
    await fixture.until(() => later.length === 1 && Object.keys(results).length === 3, "the quick ones");
    for (const reply of later) reply();
    await fixture.until(() => "slow" in results, "the slow one");
    const answered = (key: string): string => {
      const result = results[key];
      return result?.ok ? text(result.body) : JSON.stringify(result);
    };
    expect(answered("far")).toBe("1:far");
    expect(answered("self")).toBe("1:self");
    expect(answered("slow")).toBe("slow");
    expect(results["unserved"]).toEqual({ ok: false, reason: "unreachable", sent: true });
    expect(a.rpc.pending).toBe(0);
  },
  "batches the requests to one node between two flushes into one message, and likewise the responses": async (
    fixture,
  ) => {
    const a = await fixture.rpcNode({ self: "1" });
    const b = await fixture.rpcNode({ self: "2" });
    b.rpc.receive(1, (responder, number, message, start, end) => {
      const body = message.slice(start, end);
      responder.respond(number, body, (to, value) => to.bytes(value));
    });
    const requests = range(50).map((i) => new TestRequest(`request ${i}`));
    const before = { a: a.mesh.stats.messagesSent, b: b.mesh.stats.messagesSent };
    for (const request of requests) a.rpc.send("2", 1, request);
    const forgotten = new TestRequest("forgotten");
    a.rpc.send("2", 1, forgotten);
    a.rpc.forget(forgotten);
    await fixture.until(() => a.rpc.stats.unknownResponses === 1, "the responses");
    expect(requests.map(({ outcomes }) => outcomes)).toEqual(requests.map(({ body }) => [body]));
    expect(forgotten.outcomes).toEqual([]);
    expect(a.mesh.stats.messagesSent - before.a).toBe(1);
    expect(b.mesh.stats.messagesSent - before.b).toBe(1);
  },
  "an exception in a callback or a handler affects no other request": async (fixture) => {
    const a = await fixture.rpcNode({ self: "1" });
    const b = await fixture.rpcNode({ self: "2" });
    b.rpc.receive(1, (responder, number, message, start, end) => {
      const body = text(message.subarray(start, end));
      if (body === "handler") throw new Error("a handler's bug");
      responder.respond(number, body, (to, value) => {
        to.bytes(bytes(value));
        if (value === "answer") throw new Error("a bug in a response");
      });
    });
    const requests = ["first", "handler", "answer", "last"].map((body) => new TestRequest(body));
    for (const request of requests) a.rpc.send("2", 1, request);
    await fixture.until(() => requests.at(-1)?.outcomes.length === 1, "the last response");
    expect(requests.map(({ outcomes }) => outcomes)).toEqual([["first"], [], ["answer"], ["last"]]);
  },
  "fails a call at once if the peer's reconnect may have lost it": async (fixture) => {
    const a = await fixture.rpcNode({ self: "1", heartbeatMs: 20 });
    const b = await fixture.rpcNode({ self: "2", heartbeatMs: 20 });
    a.mesh.heartbeat(["2"], () => new Uint8Array(0));
    b.mesh.heartbeat(["1"], () => new Uint8Array(0));
    b.rpc.serve(1, () => {});
    await fixture.until(() => a.mesh.lastSeenMs("2") !== undefined, "the peer");
    const results: RpcResult[] = [];
    a.mesh.onEvent(({ kind }) => {
      // Our own connection is up before anything is known about the peer's.
      if (kind === "connected") a.rpc.call("2", 1, bytes("x"), 30_000, (result) => results.push(result));
    });
    await fixture.kill();
    await fixture.restart();
    await fixture.until(() => results.length === 1, "the failure");
    expect(results).toEqual([{ ok: false, reason: "disconnected", sent: true }]);
  },
  "R24: a failed call reports whether it may have been sent": async (fixture) => {
    const limits = { windowBytes: 20_000, minWindowBytes: 20_000 };
    const a = await fixture.rpcNode({ self: "1", limits });
    const b = await fixture.rpcNode({ self: "2", limits });
    b.rpc.serve(1, () => {});
    const results: RpcResult[] = [];
    const call = (to: string, size: number, timeoutMs: number): void =>
      a.rpc.call(to, 1, new Uint8Array(size), timeoutMs, (result) => results.push(result));
    call("2", 1, 20);
    await fixture.until(() => results.length === 1, "the timeout");
    call("9", 19_000, 30_000);
    call("9", 19_000, 30_000);
    call("2", a.mesh.maxMessageBytes, 30_000);
    expect(results).toHaveLength(1);
    await fixture.until(() => results.length === 3, "the rejections");
    await fixture.kill();
    await fixture.until(() => results.length === 4, "the break");
    call("2", 1, 30_000);
    await fixture.until(() => results.length === 5, "the rejection");
    expect(results).toEqual([
      { ok: false, reason: "timeout", sent: true },
      { ok: false, reason: "too_busy", sent: false },
      { ok: false, reason: "too_large", sent: false },
      { ok: false, reason: "disconnected", sent: true },
      { ok: false, reason: "disconnected", sent: false },
    ]);
    expect(a.rpc.stats.failed).toEqual({
      timeout: 1,
      unreachable: 0,
      too_busy: 1,
      disconnected: 2,
      too_large: 1,
    });
  },
  "R28: responses wait for a full window and are sent once, in order": async (fixture) => {
    const limits = { windowBytes: 20_000, minWindowBytes: 20_000 };
    const a = await fixture.rpcNode({ self: "1", limits, heartbeatMs: 20 });
    const b = await fixture.rpcNode({ self: "2", limits, heartbeatMs: 20 });
    b.rpc.serve(1, (_, body, reply) => {
      const answer = new Uint8Array(7000);
      answer[0] = body[0] ?? 0;
      reply(answer);
    });
    const results: (number | undefined)[] = [];
    for (let i = 1; i <= 20; i++) {
      a.rpc.call("2", 1, Uint8Array.of(i), 30_000, (result) =>
        results.push(result.ok ? result.body[0] : undefined),
      );
    }
    await fixture.until(() => results.length === 20, "all responses");
    expect(results).toEqual(Array.from({ length: 20 }, (_, i) => i + 1));
    expect(b.mesh.stats.windowStalls).toBeGreaterThan(0);
    expect(b.rpc.stats.responsesLost).toBe(0);
  },
  "R28: the caller is notified of a response that overflows the queue": async (fixture) => {
    const limits = { windowBytes: 20_000, minWindowBytes: 20_000 };
    const a = await fixture.rpcNode({ self: "1", limits });
    const b = await fixture.rpcNode({ self: "2", limits });
    // Reusing one array is enough, because the queue counts responses without copying them.
    const large = new Uint8Array(4 * 1024 * 1024);
    b.rpc.serve(1, (_, __, reply) => reply(large));
    const rejected: RpcResult[] = [];
    for (let i = 0; i < 40; i++) {
      a.rpc.call("2", 1, bytes("x"), 30_000, (result) => {
        if (!result.ok) rejected.push(result);
      });
    }
    await fixture.until(() => rejected.length > 0, "a rejection");
    expect(rejected[0]).toEqual({ ok: false, reason: "too_busy", sent: true });
    expect(b.rpc.stats.responsesLost).toBeGreaterThan(0);
  },
  "R40: requests with a wrong tag are dropped, and later ones are served": async (fixture) => {
    const a = await fixture.rpcNode({ self: "1" });
    const b = await fixture.rpcNode({ self: "2" });
    b.rpc.serve(7, (_, body, reply) => reply(new Uint8Array(body)));
    a.mesh.send("2", "request", new Uint8Array(14));
    const results: RpcResult[] = [];
    a.rpc.call("2", 7, bytes("x"), 30_000, (result) => results.push(result));
    await fixture.until(() => results.length === 1, "the response");
    expect(results[0]).toMatchObject({ ok: true });
    expect(b.rpc.stats.malformed).toBe(1);
  },
  "R40: only the first few undecodable requests of a message are tried": async (fixture) => {
    const a = await fixture.rpcNode({ self: "1" });
    const b = await fixture.rpcNode({ self: "2" });
    let tried = 0;
    b.rpc.serve(7, () => {
      tried += 1;
      throw new ProtocolError("on purpose");
    });
    b.rpc.serve(8, (_, body, reply) => reply(new Uint8Array(body)));
    const results: RpcResult[] = [];
    for (let i = 0; i < 100; i++) a.rpc.call("2", 7, bytes("x"), 30_000, () => {});
    a.mesh.flush();
    a.rpc.call("2", 8, bytes("x"), 30_000, (result) => results.push(result));
    await fixture.until(() => results.length === 1, "the response after them");
    expect(tried).toBe(8);
    expect(b.rpc.stats.malformed).toBe(1);
  },
  "calls fail when the peer's process is gone or replaced, and late responses are ignored": async (
    fixture,
  ) => {
    const absence = { leaseMs: 40, minConnectionAgeMs: 60 };
    const a = await fixture.rpcNode({ self: "1", heartbeatMs: 20, absence });
    const first = await fixture.rpcNode({ self: "2", boot: "first", heartbeatMs: 20 });
    const replies: (() => void)[] = [];
    first.rpc.serve(1, (_, __, reply) => replies.push(() => reply(bytes("late"))));
    a.mesh.heartbeat(["2"], () => bytes("x"));
    first.mesh.heartbeat(["1"], () => bytes("x"));
    await fixture.until(() => a.mesh.lastSeenMs("2") !== undefined, "the peer");
    const results: RpcResult[] = [];
    a.rpc.call("2", 1, bytes("x"), 30_000, (result) => results.push(result));
    await fixture.until(() => replies.length === 1, "the request");
    const second = await fixture.rpcNode({ self: "2", boot: "second", heartbeatMs: 20 });
    second.mesh.heartbeat(["1"], () => bytes("x"));
    await fixture.until(() => results.length === 1, "the replacement");
    for (const reply of replies) reply();
    await fixture.until(() => a.mesh.stats.dropped.stale_boot > 0, "the late response");
    await Promise.all([first.mesh.close(), second.mesh.close()]);
    a.rpc.call("2", 1, bytes("x"), 30_000, (result) => results.push(result));
    await fixture.until(() => results.length === 2, "the absence");
    expect(results).toEqual([
      { ok: false, reason: "unreachable", sent: true },
      { ok: false, reason: "unreachable", sent: true },
    ]);
  },
};
