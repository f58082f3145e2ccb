import { expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { type Api, longRequestMsMax, type Request } from "../base/cluster.ts";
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
