import { expect, it } from "vitest";
import { Kvorum } from "../../kvorum.ts";
import { op } from "../../requests/operations.ts";
import type { Tx } from "./types.ts";

/** Runs a callback on an empty store. @returns each request's method, and the option that it carries */
async function requestsOf(callback: (tx: Tx) => Promise<unknown>): Promise<string[]> {
  const seen: string[] = [];
  const fetch = (url: string, init: RequestInit): Promise<Response> => {
    const option =
      new URL(url).searchParams.get("consistency") ?? new Headers(init.headers).get("kvorum-results");
    seen.push(`${init.method} ${option}`);
    const absent = { status: 404, headers: { "kvorum-code": "not_found" } };
    return Promise.resolve(
      init.method === "GET" ? Response.json({}, absent) : Response.json({ succeeded: true, results: [] }),
    );
  };
  await new Kvorum({ urls: "http://kvorum.test", fetch, batching: false })
    .transaction(callback)
    .catch(() => {});
  return seen;
}

it("R87: a commit omits its results, and validates reads that took no ReadIndex", async () => {
  const requests = await requestsOf(async (tx) => {
    await Promise.all([tx.get("a"), tx.get("b")]);
    tx.put("a", 1);
  });
  expect(requests).toEqual(["GET leader", "GET leader", "POST none"]);
});

it("R67: a run's only read is linearizable, and a run that throws after several is validated", async () => {
  expect(await requestsOf((tx) => tx.get("a"))).toEqual(["GET null"]);
  const requests = await requestsOf(async (tx) => {
    await tx.get("a");
    await tx.get("b");
    throw new Error("sold out");
  });
  expect(requests).toEqual(["GET null", "GET leader", "POST null"]);
});

it("R87: a txn omits its results on request", async () => {
  const headers: (string | null)[] = [];
  const fetch = (_: string, init: RequestInit): Promise<Response> => {
    headers.push(new Headers(init.headers).get("kvorum-results"));
    return Promise.resolve(Response.json({ succeeded: true, results: [] }));
  };
  const kv = new Kvorum({ urls: "http://kvorum.test", fetch, batching: false });
  const transaction = { then: [op.put("a", "1")] };
  expect(await kv.txn(transaction, { results: false })).toEqual({ succeeded: true });
  expect(await kv.txn(transaction)).toEqual({ succeeded: true, results: [] });
  expect(headers).toEqual(["none", null]);
});
