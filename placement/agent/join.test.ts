import { describe, expect, it } from "vitest";
import { joinReplyCodec } from "#proto";
import { VirtualClock } from "#runtime";
import type { JoinResponse } from "#transport";
import { probeCluster } from "./join.ts";

/** @param fates - for each probe, whether NATS reports no responders, or a member responds after this time */
function probe(fates: readonly ("nobody" | "silence" | number)[]): {
  found: string | undefined;
  atMs: number;
} {
  const clock = new VirtualClock();
  const open = new Set<(response: JoinResponse) => void>();
  const body = joinReplyCodec.encode({ kind: "member", clusterId: "c1" });
  let sent = 0;
  const request = (_body: Uint8Array, onResponse: (response: JoinResponse) => void) => {
    const fate = fates[sent++];
    open.add(onResponse);
    if (fate === "nobody") {
      clock.after(1, () => {
        for (const notify of [...open]) notify({ kind: "nobody" });
      });
    } else if (typeof fate === "number") {
      clock.after(fate, () => open.has(onResponse) && onResponse({ kind: "answer", from: "1", body }));
    }
    return () => void open.delete(onResponse);
  };
  const startMs = clock.nowMs();
  let result = { found: undefined as string | undefined, atMs: -1 };
  probeCluster({ joins: { request }, clock }, 1_000, (found) => {
    result = { found, atMs: clock.nowMs() - startMs };
  });
  clock.advance(2_000);
  return result;
}

describe("R30: the probe for an existing cluster", () => {
  it("ends with its last request if none has reached any process", () => {
    expect(probe(["nobody", "nobody"])).toEqual({ found: undefined, atMs: 501 });
  });

  it("takes its whole time if any request may have been delivered", () => {
    expect(probe(["silence", "nobody"])).toEqual({ found: undefined, atMs: 1_000 });
    expect(probe(["nobody", "silence"])).toEqual({ found: undefined, atMs: 1_000 });
  });

  it("finds a member that connects late, or responds late", () => {
    expect(probe(["nobody", 400])).toEqual({ found: "c1", atMs: 900 });
    expect(probe([900, "nobody"])).toEqual({ found: "c1", atMs: 900 });
  });
});
