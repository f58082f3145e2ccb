import { expect } from "vitest";
import { silentLogger } from "#runtime";
import { JoinExchange, type JoinResponse } from "../../mesh/join.ts";
import type { TransportEvent } from "../../transport.ts";
import { bytes, type Cases, text, texts } from "./fixture.ts";

/** Connections, heartbeats, peer liveness and joining. */
export const peerCases: Cases = {
  "reconnects after the server was killed, reports it, and delivers again": async (fixture) => {
    const a = await fixture.node({ self: "1" });
    const b = await fixture.node({ self: "2" });
    a.mesh.send("2", "raft", bytes("before"));
    await fixture.until(() => b.received.length === 1, "the first");
    await fixture.kill();
    await fixture.until(() => !a.mesh.connected && !b.mesh.connected, "the break");
    await fixture.restart();
    await fixture.until(() => a.mesh.connected && b.mesh.connected, "the reconnect");
    const kinds = a.events.filter(({ kind }) => kind !== "peer_up" && kind !== "peer_reconnected");
    expect(kinds).toEqual([
      { kind: "connected", epoch: 1 },
      { kind: "disconnected" },
      { kind: "connected", epoch: 2 },
    ]);
    await fixture.until(() => {
      a.mesh.send("2", "raft", bytes("after"));
      return texts(b).includes("after");
    }, "traffic again");
  },
  "drops what was queued when the connection breaks": async (fixture) => {
    const a = await fixture.node({ self: "1" });
    await fixture.kill();
    if (a.mesh.connected) a.mesh.send("2", "raft", bytes("x"));
    await fixture.until(() => !a.mesh.connected, "the break");
    expect(a.mesh.send("2", "raft", bytes("x"))).toBe("disconnected");
    expect(a.mesh.send("1", "raft", bytes("to itself"))).toBe("queued");
    await fixture.until(() => a.received.length === 1, "the local one");
  },
  "exchanges heartbeats and records the peer as seen": async (fixture) => {
    const a = await fixture.node({ self: "1", heartbeatMs: 20 });
    const b = await fixture.node({ self: "2", heartbeatMs: 20 });
    const beats: string[] = [];
    b.mesh.onHeartbeat((from, body) => beats.push(`${from.address} ${from.boot} ${text(body)}`));
    expect(b.mesh.lastSeenMs("1")).toBeUndefined();
    a.mesh.heartbeat(["1", "2"], () => bytes("tick"));
    b.mesh.heartbeat(["1"], () => new Uint8Array(0));
    await fixture.until(() => beats.length >= 3 && a.mesh.lastSeenMs("2") !== undefined, "beats");
    expect(beats[0]).toBe("1 b1 tick");
    expect(b.mesh.lastSeenMs("1")).toBeDefined();
    expect(b.events.filter(({ kind }) => kind === "peer_up")).toEqual([
      { kind: "peer_up", peer: { address: "1", boot: "b1" } },
    ]);
    expect(b.mesh.stats.messagesReceived).toBe(0);
  },
  "R8: a node sends no heartbeat while its heartbeat body is undefined": async (fixture) => {
    const a = await fixture.node({ self: "1", heartbeatMs: 10 });
    const b = await fixture.node({ self: "2", heartbeatMs: 10 });
    let body: Uint8Array | undefined = bytes("x");
    let bodyCalls = 0;
    a.mesh.heartbeat(["2"], () => {
      bodyCalls++;
      return body;
    });
    await fixture.until(() => b.mesh.stats.heartbeatsReceived > 1, "beats");
    body = undefined;
    const sent = a.mesh.stats.packetsSent;
    const until = bodyCalls + 5;
    await fixture.until(() => bodyCalls >= until, "silent beats");
    expect(a.mesh.stats.packetsSent).toBe(sent);
  },
  "R21: a dead peer is reported absent once, and up when it returns": async (fixture) => {
    const absence = { leaseMs: 40, minConnectionAgeMs: 60 };
    const a = await fixture.node({ self: "1", heartbeatMs: 20, absence });
    const b = await fixture.node({ self: "2", heartbeatMs: 20, absence });
    a.mesh.heartbeat(["2", "5"], () => bytes("x"));
    b.mesh.heartbeat(["1"], () => bytes("y"));
    await fixture.until(() => a.mesh.lastSeenMs("2") !== undefined, "the peer");
    await b.mesh.close();
    const absent = (): TransportEvent[] => a.events.filter(({ kind }) => kind === "peer_absent");
    await fixture.until(() => absent().length > 0, "the absence");
    const seen = a.mesh.stats.noRespondersReceived;
    await fixture.until(() => a.mesh.stats.noRespondersReceived > seen + 6, "further refusals");
    // Node 5 was never seen, so its absence is not reported.
    expect(absent()).toEqual([{ kind: "peer_absent", address: "2" }]);
    const again = await fixture.node({ self: "2", boot: "b2-second", heartbeatMs: 20, absence });
    again.mesh.heartbeat(["1"], () => bytes("z"));
    const boots = (): string[] => a.events.flatMap((e) => (e.kind === "peer_up" ? [e.peer.boot] : []));
    await fixture.until(() => boots().length === 2, "the new process");
    expect(boots()).toEqual(["b2", "b2-second"]);
  },
  "R21: every handler of a shared inbox receives 'no responders'": async (fixture) => {
    const { wire } = await fixture.node({ self: "1" });
    const reports: string[] = [];
    for (const name of ["a", "b", "c"])
      wire.subscribe("shared.*", (subject, _data, noResponders) =>
        reports.push(`${name} ${subject} ${noResponders}`),
      );
    wire.publish("nobody", bytes("x"), "shared.peer");
    await fixture.until(() => reports.length >= 3, "the reports");
    expect(reports).toEqual(["a shared.peer true", "b shared.peer true", "c shared.peer true"]);
  },
  "R21: a server restart marks no peer absent": async (fixture) => {
    const absence = { leaseMs: 0, minConnectionAgeMs: 0 };
    const a = await fixture.node({ self: "1", heartbeatMs: 5, absence });
    const b = await fixture.node({ self: "2", heartbeatMs: 5, absence });
    a.mesh.heartbeat(["2"], () => bytes("x"));
    b.mesh.heartbeat(["1"], () => bytes("y"));
    await fixture.until(() => a.mesh.lastSeenMs("2") !== undefined, "the peer");
    await fixture.kill();
    await fixture.until(() => !a.mesh.connected && !b.mesh.connected, "the break");
    await fixture.restart();
    await fixture.until(() => a.mesh.connected && b.mesh.connected, "the reconnect");
    const before = b.mesh.stats.heartbeatsReceived;
    await fixture.until(() => b.mesh.stats.heartbeatsReceived > before + 3, "beats again");
    // The first node to reconnect gets "no responders" for the other, on a connection that has never seen it.
    expect(a.events.filter(({ kind }) => kind === "peer_absent")).toEqual([]);
    expect(b.events.filter(({ kind }) => kind === "peer_absent")).toEqual([]);
  },
  "of two processes at one address, the later one is accepted and the earlier one is dropped": async (
    fixture,
  ) => {
    const a = await fixture.node({ self: "1" });
    const first = await fixture.node({ self: "2", boot: "first" });
    const second = await fixture.node({ self: "2", boot: "second" });
    first.mesh.send("1", "raft", bytes("from the first"));
    await fixture.until(() => a.received.length === 1, "the first");
    second.mesh.send("1", "raft", bytes("from the second"));
    await fixture.until(() => a.received.length === 2, "the second");
    first.mesh.send("1", "raft", bytes("from the past"));
    await fixture.until(() => a.mesh.stats.dropped.stale_boot === 1, "the drop");
    expect(a.received.map(({ from }) => from.boot)).toEqual(["first", "second"]);
    expect(a.events.filter(({ kind }) => kind === "peer_up")).toHaveLength(2);
  },
  "R30: members respond to a joining node, which learns at once if there are none": async (fixture) => {
    const joiner = new JoinExchange({
      clusterName: "test",
      self: "x1f",
      wire: await fixture.wire("x1f"),
      logger: silentLogger,
    });
    const responses: JoinResponse[] = [];
    joiner.request(bytes("who is there?"), (answer) => responses.push(answer));
    await fixture.until(() => responses.length === 1, "no responders");
    expect(responses).toEqual([{ kind: "nobody" }]);
    for (const self of ["1", "2"]) {
      const member = await fixture.node({ self });
      const exchange = new JoinExchange({
        clusterName: "test",
        self,
        wire: member.wire,
        logger: silentLogger,
      });
      exchange.serve((from, body, reply) => reply(bytes(`${self} to ${from}: ${text(body)}`)));
      await fixture.settled(member.wire);
    }
    responses.length = 0;
    joiner.request(bytes("hello"), (answer) => responses.push(answer));
    await fixture.until(() => responses.length === 2, "both responses");
    const said = responses.map((answer) => (answer.kind === "answer" ? text(answer.body) : answer.kind));
    expect(said.sort()).toEqual(["1 to x1f: hello", "2 to x1f: hello"]);
    expect(fixture.meshes.every((mesh) => mesh.stats.dropped.malformed === 0)).toBe(true);
    joiner.close();
  },
};
