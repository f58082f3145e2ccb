import { expect, it } from "vitest";
import { decode, encode } from "#proto";
import type { Transport } from "#transport";
import { withLeaders } from "../testing/harness.ts";

/** Release 0.7.0 sends five fields, whatever its debt. */
function withOldHeartbeats(transport: Transport): Transport {
  const heartbeat = transport.heartbeat.bind(transport);
  transport.heartbeat = (peers, payload) =>
    heartbeat(peers, () => {
      const body = payload();
      return body && encode((decode(body) as unknown[]).slice(0, 5));
    });
  return transport;
}

it.each([
  { oldNodes: [], ailment: "slow_disk" },
  { oldNodes: [2, 3], ailment: undefined },
])(
  "R102: a node with debt reports $ailment beside nodes $oldNodes of release 0.7.0",
  ({ oldNodes, ailment }) => {
    const isOld = (node: number) => oldNodes.some((old) => old === node);
    const h = withLeaders({
      tap: (node, transport) => (isOld(node) ? withOldHeartbeats(transport) : transport),
    });
    h.disk(1).faults.slowTables = { bytesPerS: 0, debtBytesMax: 100_000 };
    h.put(1, "x".repeat(45_000));
    h.run(4_000);
    expect(h.host(1).ailment).toBe(ailment);
  },
);
