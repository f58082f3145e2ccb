import { getEventListeners } from "node:events";
import { expect, it } from "vitest";
import { ClientFixture, problem } from "../testing/fixture.ts";

const ready = `${JSON.stringify({ type: "progress", token: "t", ready: true })}\n`;
const listenersOf = (signal: AbortSignal): number => getEventListeners(signal, "abort").length;
const wait = (f: ClientFixture, ms: number): Promise<unknown> =>
  f.settle(new Promise<void>((resolve) => f.after(ms, resolve)));

it("ten thousand calls share one listener of their signal, which aborts them all", async () => {
  const f = new ClientFixture({ leaderRouting: false });
  f.answer = () => "silence";
  const control = new AbortController();
  const { signal } = control;
  const calls = Promise.allSettled(Array.from({ length: 10_000 }, (_, i) => f.kv.get(`k${i}`, { signal })));
  await wait(f, 1);
  expect(listenersOf(signal)).toBe(1);
  control.abort("stop");
  expect(new Set((await calls).map((call) => call.status === "rejected" && call.reason))).toEqual(
    new Set(["stop"]),
  );
  expect(listenersOf(signal)).toBe(0);
});

it("watches, live maps, lock waits, leases and backoffs share one listener, and leave none", async () => {
  const f = new ClientFixture({ batching: false, leaderRouting: false, timeout: 500 });
  const held = `${JSON.stringify({ type: "put", token: "t", key: "job", value: "", revision: 1 })}\n`;
  f.answer = ({ what }) => {
    if (what.includes("/watch")) return { pieces: [held, ready], stays: true };
    return what.startsWith("PUT") ? problem(412, "precondition_failed") : problem(503, "unavailable");
  };
  const { signal } = new AbortController();
  const twelve = <T>(make: () => T): T[] => Array.from({ length: 12 }, make);
  const maps = await Promise.all(twelve(() => f.kv.live({ prefix: "j" }, { signal })));
  const watches = twelve(() => f.kv.watch({ prefix: "j" }, { signal })[Symbol.asyncIterator]());
  await Promise.all(watches.map((watch) => watch.next()));
  const calls = Promise.allSettled([
    ...twelve(() => f.kv.lock("job", { ttl: "9s", signal })),
    ...twelve(() => f.kv.lease({ ttl: "9s", signal })),
    ...twelve(() => f.kv.get("a", { signal })),
  ]);
  await wait(f, 1);
  expect(listenersOf(signal)).toBe(1);
  await f.settle(calls);
  for (const map of maps) map.close();
  await Promise.all(watches.map((watch) => watch.return?.()));
  await wait(f, 1);
  expect([listenersOf(signal), f.open]).toEqual([0, 0]);
});

it("an abort closes the connection of a watch that is not being read", async () => {
  const f = new ClientFixture();
  f.answer = () => ({ pieces: [ready], stays: true });
  const control = new AbortController();
  const watch = f.kv.watch({ prefix: "a" }, { signal: control.signal })[Symbol.asyncIterator]();
  await watch.next();
  control.abort("stop");
  expect(f.open).toBe(0);
  await expect(watch.next()).rejects.toBe("stop");
});

it("return() ends a watch that waits for a change", async () => {
  const f = new ClientFixture();
  f.answer = () => ({ pieces: [ready], stays: true });
  const watch = f.kv.watch({ prefix: "a" })[Symbol.asyncIterator]();
  await watch.next();
  const next = watch.next();
  await watch.return?.();
  expect([await next, f.open]).toEqual([{ done: true, value: undefined }, 0]);
});
