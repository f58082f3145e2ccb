import { expect, it } from "vitest";
import { Kvorum } from "../kvorum.ts";

const system = (syscall: string, code: string): Error =>
  Object.assign(new Error(`${syscall} ${code}`), { syscall, code });
const several = (...errors: Error[]): Error =>
  Object.assign(new AggregateError(errors), { code: "ETIMEDOUT" });

it.each([
  ["not_applied", system("connect", "EHOSTUNREACH")],
  ["not_applied", system("connect", "ECONNREFUSED")],
  ["not_applied", system("getaddrinfo", "ENOTFOUND")],
  ["not_applied", several(system("connect", "ETIMEDOUT"), system("connect", "ENETUNREACH"))],
  ["not_applied", Object.assign(new Error("Connect Timeout Error"), { code: "UND_ERR_CONNECT_TIMEOUT" })],
  ["unknown", system("read", "EHOSTUNREACH")],
  ["unknown", system("write", "ENETUNREACH")],
  ["unknown", system("read", "ECONNREFUSED")],
  ["unknown", Object.assign(new Error("no route"), { code: "EHOSTUNREACH" })],
])("R24: the outcome is %s after %s, alone or in a shared request", async (outcome, cause) => {
  const fetch = (): Promise<never> => Promise.reject(new TypeError("fetch failed", { cause }));
  const kv = new Kvorum({ url: "http://n1", retry: false, seams: { fetch } });
  const shared = await Promise.allSettled([kv.put("a", 1), kv.put("b", 2)]);
  const alone = await Promise.allSettled([kv.put("a", 1)]);
  expect([...shared, ...alone]).toMatchObject(Array(3).fill({ reason: { outcome } }));
});

it.each([
  ["not_applied", Object.assign(new Error("Requires net access"), { name: "NotCapable" })],
  // Bun and Deno may have sent the request on another connection first.
  ["unknown", Object.assign(new TypeError("Unable to connect"), { code: "ECONNREFUSED" })],
  ["unknown", new TypeError("fetch failed", { cause: new Error("tcp connect error: Connection refused") })],
  ["unknown", new TypeError("Failed to fetch")],
])("R24: the outcome is %s after another runtime's %s", async (outcome, error) => {
  const kv = new Kvorum({ url: "http://n1", retry: false, fetch: () => Promise.reject(error) });
  await expect(kv.put("a", 1)).rejects.toMatchObject({ outcome });
});

it("R24: too_busy says nothing about an earlier call with the caller's idempotency key", async () => {
  const problem = { code: "too_busy", outcome: "not_applied" };
  const fetch = (): Promise<Response> => Promise.resolve(Response.json(problem, { status: 429 }));
  const kv = new Kvorum({ url: "http://n1", retry: false, seams: { fetch } });
  await expect(kv.put("a", 1)).rejects.toMatchObject(problem);
  await expect(kv.put("a", 1, { idempotencyKey: "given" })).rejects.toMatchObject({ outcome: "unknown" });
});
