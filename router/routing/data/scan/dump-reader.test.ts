import { expect, it } from "vitest";
import { appendScanPage, ByteWriter, dumpPageRequestCodec, noBytes } from "#proto";
import { silentLogger, VirtualClock } from "#runtime";
import type { Rpc, RpcResult } from "#transport";
import { RouterStats } from "../../core/outcome.ts";
import { type DumpPage, DumpReader } from "./dump-reader.ts";

function opened(answer: (page: number | undefined) => RpcResult) {
  const clock = new VirtualClock();
  const requested: (number | undefined)[] = [];
  const rpc: Pick<Rpc, "call" | "send" | "forget"> = {
    call: (_to, _method, body, _timeoutMs, done) => {
      const { page } = dumpPageRequestCodec.decode(body);
      requested.push(page);
      clock.after(1, () => done(answer(page)));
    },
    send: () => {},
    forget: () => {},
  };
  const view = new DumpReader({ clock, logger: silentLogger, rpc, stats: new RouterStats() }, 1, 7);
  const next = (): DumpPage | undefined => {
    let found: DumpPage | undefined;
    view.next((page) => {
      found = page;
    });
    clock.advance(60_000);
    return found;
  };
  return { next, requested };
}

function pageOf(rest: Uint8Array | undefined): RpcResult {
  const writer = new ByteWriter();
  appendScanPage(writer, { clockMicros: 9, stalenessMs: undefined, rows: [], rest, upTo: undefined });
  return { ok: true, body: writer.take() };
}

it("requests a page again if its response was lost, and never skips one", () => {
  let losses = 2;
  const { next, requested } = opened(() =>
    losses-- > 0 ? { ok: false, reason: "disconnected", sent: true } : pageOf(noBytes),
  );
  expect(next()).toMatchObject({ kind: "page", isLast: false });
  expect(next()).toMatchObject({ kind: "page", isLast: false });
  expect(requested).toEqual([0, 0, 0, 1]);
});

it("fails if the node is down, instead of continuing on another", () => {
  const { next } = opened(() => ({ ok: false, reason: "unreachable", sent: true }));
  expect(next()).toEqual({ kind: "gone", detail: "the replica stopped responding" });
});
