import { describe, expect, it } from "vitest";
import { defaultTiming } from "../config.ts";
import { readMessages } from "../io/wire.ts";
import { HostHarness } from "../testing/harness.ts";

const nodes = [1, 2, 3];
const { tickMs, quiesceAfterMs, leaseMs } = defaultTiming;

/** A quiesced group, and a record of the Raft messages sent from then on. */
function quiescedGroup() {
  const sent: string[] = [];
  const faults = { dropsRequests: false, withoutHeartbeats: 0 };
  const h = new HostHarness({
    tap: (node, transport) => {
      const [send, heartbeat] = [transport.send.bind(transport), transport.heartbeat.bind(transport)];
      transport.heartbeat = (peers, body) =>
        heartbeat(peers, () => (faults.withoutHeartbeats === node ? undefined : body()));
      transport.send = (to, channel, body, priority) => {
        const kinds = readMessages(body).map(({ message, quiesce }) =>
          quiesce === "none" ? message.kind : quiesce,
        );
        sent.push(...kinds);
        return faults.dropsRequests && to === String(follower) && kinds.includes("ask")
          ? "queued"
          : send(to, channel, body, priority);
      };
      return transport;
    },
  });
  const allQuiesced = (): boolean => nodes.every((node) => h.host(node).view(1)?.quiesced);
  h.create(1, nodes);
  h.until("all quiesce", allQuiesced);
  h.run(1_000);
  sent.length = 0;
  const leader = h.leaderOf(1) ?? 0;
  const follower = (leader % 3) + 1;
  return { h, sent, faults, allQuiesced, leader, follower };
}

describe("a group with occasional writes (R20)", () => {
  it("sends six messages per write, and quiesces again with everything applied", () => {
    const { h, sent, allQuiesced } = quiescedGroup();
    h.put(1, "x");
    h.run(2 * tickMs);
    expect(allQuiesced()).toBe(true);
    for (const node of nodes) expect(h.machine(node, 1).commands()).toEqual(["x"]);
    h.run(5_000);
    expect(sent).toEqual(["append", "append", "appendResponse", "appendResponse", "ask", "ask"]);
  });

  it("stays active after a `leader` read, so that the next one can use the lease (R17)", () => {
    const { h, leader } = quiescedGroup();
    h.wait("read", (done) => h.host(leader).read(1, { lease: true, timeoutMs: 1_000 }, done));
    h.put(1, "x");
    h.run(quiesceAfterMs - leaseMs);
    expect(h.host(leader).view(1)?.quiesced).toBe(false);
  });

  it("keeps its leader if the quiesce request is lost, and the follower learns the commit", () => {
    const { h, faults, allQuiesced, follower } = quiescedGroup();
    const term = h.host(follower).view(1)?.term;
    faults.dropsRequests = true;
    h.put(1, "x");
    h.run(2 * tickMs);
    expect(h.machine(follower, 1).commands()).toEqual([]);
    faults.dropsRequests = false;
    h.until("all quiesce", allQuiesced);
    expect(h.machine(follower, 1).commands()).toEqual(["x"]);
    expect(h.host(follower).view(1)?.term).toBe(term);
  });

  it("repeats the quiesce request after a reconnect", () => {
    const { h, sent, faults, follower } = quiescedGroup();
    faults.dropsRequests = true;
    h.put(1, "x");
    h.run(2 * tickMs);
    faults.dropsRequests = false;
    h.network.disconnect(`n${follower}`);
    h.until("it is applied", () => h.machine(follower, 1).commands().length === 1);
    expect(sent).not.toContain("preVote");
  });

  it("does not quiesce under a suspected leader, whose failure would not wake it", () => {
    const { h, faults, leader, follower } = quiescedGroup();
    faults.withoutHeartbeats = leader;
    for (let i = 0; i < 10; i++) {
      h.read(leader, 1);
      h.run(leaseMs);
    }
    expect(h.host(follower).suspected(leader)).toBe(true);
    h.run(3 * quiesceAfterMs);
    h.crash(leader);
    expect(h.put(1, "x")).toBe("applied");
  });
});
