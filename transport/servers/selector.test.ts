import { describe, expect, it } from "vitest";
import { seededRandom, silentLogger, VirtualClock } from "#runtime";
import { JoinExchange } from "../mesh/join.ts";
import { Mesh } from "../mesh/mesh.ts";
import { SimNetwork } from "../testing/sim-network.ts";
import type { ServerWire } from "../wire.ts";
import { MovableWire } from "./movable-wire.ts";
import { ServerSelector } from "./selector.ts";

interface Process {
  readonly wire: MovableWire;
  readonly bulkWire: MovableWire;
  readonly selector: ServerSelector;
}

/** Processes on simulated servers. Nodes respond to probes; an address with `x` is a router's. */
class Fixture {
  readonly clock = new VirtualClock();
  readonly network: SimNetwork;
  readonly processes: Process[] = [];
  readonly dialed: ServerWire[] = [];
  /** `address>server` of the connections that never open. */
  readonly blocked = new Set<string>();
  servers = ["A", "B", "C"];
  nodeCount = 0;
  readonly #seed: number;

  /** @param homes - the first and preferred server of each node */
  constructor(homes: string, seed = 1) {
    this.#seed = seed;
    this.network = new SimNetwork({ clock: this.clock, random: seededRandom(seed) });
    for (const [at, home] of [...homes].entries()) this.start(`${at + 1}`, home);
    this.clock.advance(3_000);
  }

  start(self: string, first: string, preferences = [first]): Process {
    const { clock, network, servers } = this;
    const wire = new MovableWire(network.wire(self, first), clock);
    const bulkWire = new MovableWire(network.wire(self, first), clock);
    const shared = { clusterName: "test", wire, logger: silentLogger };
    const joins = new JoinExchange({ ...shared, self });
    if (!self.startsWith("x")) {
      this.nodeCount++;
      joins.serve((_from, body, reply) => reply(body));
    }
    const selector = new ServerSelector({
      ...{ ...shared, servers, preferences, bulkWire, clock, random: seededRandom(`${this.#seed}/${self}`) },
      dial: (server, _lane, done) => {
        if (this.blocked.has(`${self}>${server}`)) return;
        const dialed = network.wire(self, server);
        this.dialed.push(dialed);
        clock.after(5, () => done(dialed));
      },
    });
    selector.expectNodes(() => this.nodeCount);
    this.processes.push({ wire, bulkWire, selector });
    return { wire, bulkWire, selector };
  }

  /** The server of each process. */
  get layout(): string {
    return this.processes.map(({ wire }) => wire.server).join("");
  }

  get moves(): number {
    return this.processes.reduce((sum, { selector: { moves } }) => sum + moves.reach + moves.preference, 0);
  }

  /** @returns the numbers of the processes that were not ready at some time */
  run(ms: number): number[] {
    const unready = new Set<number>();
    for (let leftMs = ms; leftMs > 0; leftMs -= 250) {
      this.clock.advance(250);
      for (const [at, { selector }] of this.processes.entries())
        if (selector.notReadyReasons().length > 0) unready.add(at + 1);
    }
    return [...unready].sort();
  }
}

describe("R109: the choice of a NATS server", () => {
  it.each([
    { homes: "ABC", after: /^[BC]BC$/ },
    { homes: "AABBCC", after: /^[BC]{2}BBCC$/ },
    { homes: "AAB", after: /^AAA$/ },
    { homes: "AABC", after: /^AAAA$/ },
    { homes: "BCAA", after: /^BC[BC]{2}$/ },
  ])("nodes on $homes reunite when A is cut off, stay, and return after the repair", ({ homes, after }) => {
    for (let seed = 1; seed <= Number(process.env["SEEDS"] ?? 2); seed++) {
      const fixture = new Fixture(homes, seed);
      fixture.network.cutRoutes("A", ["B", "C"]);
      fixture.run(10_000);
      expect(fixture.layout).toMatch(after);
      const { moves } = fixture;
      expect(fixture.run(30_000)).toEqual([]);
      expect(fixture.moves).toBe(moves);
      expect(fixture.processes.map(({ bulkWire }) => bulkWire.server).join("")).toBe(fixture.layout);
      fixture.network.heal();
      expect(fixture.run(15_000)).toEqual([]);
      expect(fixture.layout).toBe(homes);
    }
  });

  it("R72: only the processes on the cut-off server are not ready, until they have left it", () => {
    const fixture = new Fixture("ABC");
    fixture.start("xrouter", "A", []);
    fixture.network.cutRoutes("A", ["B", "C"]);
    expect(fixture.run(10_000)).toEqual([1, 4]);
    expect(fixture.layout).not.toContain("A");
    expect(fixture.run(5_000)).toEqual([]);
  });

  it("R72: a node whose peers are down stays where it is, and stays ready", () => {
    const fixture = new Fixture("ABC");
    for (const { wire } of fixture.processes.slice(1)) void wire.close();
    expect(fixture.run(30_000)).toEqual([]);
    expect(fixture.moves).toBe(0);
  });

  it("a healthy cluster opens no connection, and none is left open after the close", () => {
    const fixture = new Fixture("ABC");
    fixture.run(20_000);
    expect(fixture.dialed).toEqual([]);
    fixture.network.cutRoutes("A", ["B", "C"]);
    while (fixture.moves === 0) fixture.run(250);
    for (const { wire, bulkWire } of fixture.processes) void Promise.all([wire.close(), bulkWire.close()]);
    fixture.run(5_000);
    expect(fixture.dialed.filter(({ connected }) => connected)).toEqual([]);
  });

  it("the winner of a tie moves if the other side cannot, although a third server hangs", () => {
    const fixture = new Fixture("AB");
    fixture.blocked.add("2>A").add("1>C");
    fixture.network.cutRoutes("A", ["B", "C"]);
    fixture.run(18_000);
    expect(fixture.layout).toBe("BB");
  });

  it("nodes that one cut route separates meet through the third server", () => {
    const fixture = new Fixture("ABC");
    fixture.network.cutRoutes("A", ["B"]);
    expect(fixture.run(60_000)).toEqual([]);
    const { layout, moves } = fixture;
    expect(["ACC", "CBC"]).toContain(layout);
    fixture.run(60_000);
    expect(fixture.moves).toBe(moves);
  });

  it("a process that has yet to join leaves a cut-off server", () => {
    const fixture = new Fixture("BBC");
    fixture.network.cutRoutes("A", ["B", "C"]);
    fixture.start("xnew", "A").selector.expectNodes(() => 0);
    fixture.run(10_000);
    expect(fixture.layout).not.toContain("A");
  });

  it("labels in the servers' names select the own host, or else the own zone", () => {
    const fixture = new Fixture("");
    const [far, near, own] = ["s0,host=h0,zone=a", "s1,host=h1,zone=b", "s2,host=h2,zone=b"];
    fixture.servers = [far, near, own];
    const withHost = fixture.start("1", far, ["host=h2", "zone=b"]);
    const withZone = fixture.start("2", near, ["host=h9", "zone=a"]);
    fixture.run(10_000);
    expect([withHost.wire.server, withZone.wire.server]).toEqual([own, far]);
    const dials = fixture.dialed.length;
    fixture.run(60_000);
    expect(fixture.dialed.length - dials).toBeLessThanOrEqual(5);
  });

  it("a node returns ever more rarely to a server that keeps failing", () => {
    const fixture = new Fixture("ABC");
    for (let failures = 0; failures < 12; failures++) {
      fixture.network.cutRoutes("A", ["B", "C"]);
      fixture.run(10_000);
      fixture.network.heal();
      fixture.run(10_000);
    }
    expect(fixture.processes[0]?.selector.moves.preference).toBeLessThanOrEqual(6);
  });

  it("R21: a return loses and repeats no message, and no mesh notices it", () => {
    const fixture = new Fixture("");
    const { clock } = fixture;
    const events: string[] = [];
    const ends = [fixture.start("1", "B", ["A"]), fixture.start("2", "B")].map(({ wire }, at) => {
      const [self, peer] = [`${at + 1}`, `${2 - at}`];
      const identity = { clusterName: "test", clusterId: "c", self, boot: self };
      const mesh = new Mesh({ ...identity, wire, clock, logger: silentLogger });
      const received: number[] = [];
      mesh.handle("raft", (_from, body) => received.push(Number(Buffer.from(body))));
      mesh.onEvent(({ kind }) => events.push(kind));
      return { mesh, peer, received };
    });
    fixture.network.setDefaultLink({ delayMsMin: 5, delayMsMax: 50 });
    const numbers = Array.from({ length: 1_000 }, (_, number) => number);
    for (const number of numbers) {
      clock.advance(10);
      for (const { mesh, peer } of ends) mesh.send(peer, "raft", Buffer.from(`${number}`));
    }
    clock.advance(100);
    expect(fixture.layout).toBe("AB");
    for (const { received } of ends) expect(received.sort((a, b) => a - b)).toEqual(numbers);
    expect(events).toEqual(["connected", "connected", "peer_up", "peer_up"]);
    fixture.network.disconnect("1");
    clock.advance(200);
    expect(events.slice(4, 6)).toEqual(["disconnected", "connected"]);
  });
});
