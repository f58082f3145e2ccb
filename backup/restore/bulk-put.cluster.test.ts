import { expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { type Api, longRequestMsMax, type Request } from "../base/cluster.ts";
import { ClusterError } from "../base/errors.ts";
import { putAll } from "./bulk-put.ts";

it("finds its own writes after a lost response with one request, which may be slow (R81)", async () => {
  const conflict = { error: { code: "precondition_failed", revision: 7 } };
  const responses = [
    [conflict, conflict, conflict],
    [{ value: { base64: btoa("own") } }, { value: "a client's" }, { value: null }],
  ];
  const timeoutsMs: (number | undefined)[] = [];
  const call = ({ onUnknown, defaultTimeoutMs }: Request): Promise<{ body: Uint8Array }> => {
    onUnknown?.();
    timeoutsMs.push(defaultTimeoutMs);
    return Promise.resolve({ body: Buffer.from(JSON.stringify({ results: responses.shift() })) });
  };
  const puts = ["a", "b"].map((key) => ({ key, value: "own", ifRevision: 0 }));
  const pacing = { clock: new VirtualClock(), sleep: async () => {} };
  const { outcomes } = await putAll(pacing, { call } as Api, "/v1", [...puts, { key: "c", ifRevision: 1 }]);
  expect(outcomes.map(({ kind }) => kind)).toEqual(["written", "conflict", "written"]);
  expect(timeoutsMs).toEqual([undefined, longRequestMsMax]);
});

/** Puts one key. Each request takes 5 s, and fails with the next of `failures`, if there is one. */
async function putDespite(...failures: ClusterError[]) {
  const clock = new VirtualClock();
  const requests: unknown[] = [];
  const call = ({ onUnknown, defaultTimeoutMs, body }: Request): Promise<{ body: Uint8Array }> => {
    requests.push([defaultTimeoutMs, JSON.parse(String(body)).ops[0].put.ttl]);
    clock.advance(5_000);
    const failure = failures.shift();
    if (failure?.kind === "unknown") onUnknown?.();
    return failure ? Promise.reject(failure) : Promise.resolve({ body: Buffer.from('{"results":[{}]}') });
  };
  const row = { key: "a", value: "own", ifRevision: 0, expiresMs: clock.wallMicros() / 1_000 + 20_001 };
  return { requests, ...(await putAll({ clock, sleep: async () => {} }, { call } as Api, "/v1", [row])) };
}

const timedOut = new ClusterError("unknown", "timed out: no complete response", {});

it("outlasts a stall of the cluster, and keeps the key's time of expiry", async () => {
  expect(await putDespite(timedOut)).toEqual({
    outcomes: [{ kind: "written" }],
    requests: [
      [undefined, "20001ms"],
      [longRequestMsMax, "15001ms"],
    ],
  });
});

it("reports an unknown outcome if the repeated request reaches no node (R81)", async () => {
  const { outcomes, error } = await putDespite(timedOut, new ClusterError("unavailable", "ECONNREFUSED", {}));
  expect(outcomes).toEqual([{ kind: "unknown" }]);
  expect(error).toBe(timedOut);
});

it("does not repeat a request that cannot succeed", async () => {
  const { requests, outcomes } = await putDespite(new ClusterError("failed", "forbidden", { status: 403 }));
  expect(requests).toHaveLength(1);
  expect(outcomes).toEqual([{ kind: "not written" }]);
});
