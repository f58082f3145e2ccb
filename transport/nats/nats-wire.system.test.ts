// @module-tag slow
import { connect, createServer, type Socket } from "node:net";
import { afterEach, describe, expect, it } from "vitest";
import { caughtExceptions, realClock, silentLogger } from "#runtime";
import { Mesh } from "../mesh/mesh.ts";
import { transportConformance } from "../testing/conformance.ts";
import { freePorts } from "../testing/ports.ts";
import type { Wire } from "../wire.ts";
import { NatsDialer } from "./nats-wire.ts";
import { type NatsServer, startNatsServer } from "./server.ts";

async function until(holds: () => boolean, what: string): Promise<void> {
  const giveUpMs = performance.now() + 15_000;
  while (!holds()) {
    if (performance.now() > giveUpMs) throw new Error(`waited in vain for ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
}

transportConformance("NATS", async () => {
  const server = await startNatsServer({ port: await freePorts(1) });
  const wires: Wire[] = [];
  return {
    clock: realClock(),
    until,
    async wire(host) {
      const options = { servers: [server.url], name: host, logger: silentLogger, timeoutMs: 10_000 };
      const wire = await new NatsDialer(options).connect();
      wires.push(wire);
      return wire;
    },
    kill: () => server.kill(),
    restart: () => server.restart(),
    async close() {
      await Promise.all(wires.map((wire) => wire.close()));
      await server.stop();
    },
  };
});

describe("NATS", () => {
  const ends: (() => Promise<void> | void)[] = [];
  afterEach(async () => {
    for (const end of ends.splice(0).reverse()) await end();
  });

  const start = async (port?: number): Promise<NatsServer> => {
    const server = await startNatsServer({ port: port ?? (await freePorts(1)) });
    ends.push(() => server.stop());
    return server;
  };

  it("the first connect waits for a server that starts later", async () => {
    const port = await freePorts(1);
    const servers = [`nats://127.0.0.1:${port}`];
    let tried = 0;
    const logger = { ...silentLogger, warn: () => void tried++ };
    const connecting = new NatsDialer({ servers, name: "early", logger }).connect();
    await until(() => tried > 0, "a first failure");
    await start(port);
    const wire = await connecting;
    expect(wire).toMatchObject({ connected: true, epoch: 1, maxPayloadBytes: 1024 * 1024 });
    await wire.close();
  });

  it("the first connect stops at its timeout", async () => {
    const servers = [`nats://127.0.0.1:${await freePorts(1)}`];
    const options = { servers, name: "alone", logger: silentLogger };
    await expect(new NatsDialer({ ...options, timeoutMs: 150 }).connect()).rejects.toThrow("no connection");
  });

  it("R28: a subscriber that stops reading its socket does not stall others", async () => {
    const server = await start();
    const clock = realClock();
    const mesh = async (self: string): Promise<Mesh> => {
      const wire = await new NatsDialer({
        servers: [server.url],
        name: self,
        logger: silentLogger,
      }).connect();
      const identity = { clusterName: "test", clusterId: "c", self, boot: `b${self}` };
      const made = new Mesh({ ...identity, wire, clock, logger: silentLogger });
      ends.push(() => made.close());
      return made;
    };
    const stalled = await stalledSubscriber(server.port, "kvorum.test.2.*");
    ends.push(() => void stalled.destroy());
    const [a, c] = [await mesh("1"), await mesh("3")];
    let got = 0;
    c.handle("raft", () => got++);
    a.send("3", "raft", new Uint8Array(0));
    await until(() => got > 0 || a.send("3", "raft", new Uint8Array(0)) !== "queued", "the healthy one");
    const before = got;
    let stalls = 0;
    for (let i = 0; i < 100; i++) {
      for (let n = 0; n < 4; n++) if (a.send("2", "raft", new Uint8Array(100_000)) !== "queued") stalls++;
      expect(a.send("3", "raft", new Uint8Array(1_000))).toBe("queued");
      const wanted = before + i + 1;
      await until(() => got >= wanted, "the flow to the healthy one");
    }
    expect(stalls).toBeGreaterThan(0);
    expect(a.connected && c.connected).toBe(true);
  });

  it.each([
    { meanwhile: "hardly anything is sent", packetBytes: 0 },
    { meanwhile: "the send buffers are full", packetBytes: 512 * 1024 },
  ])("fails over from a hung server while $meanwhile", async ({ packetBytes }) => {
    const hung = await start();
    const port = await freePorts(1);
    const servers = [hung.url, `nats://127.0.0.1:${port}`];
    const wire = await new NatsDialer({ servers, name: "1", logger: silentLogger }).connect();
    ends.push(() => wire.close());
    await start(port);
    hung.signal("SIGSTOP");
    ends.push(() => hung.kill());
    for (let sent = 0; sent < 64; sent++) wire.publish("a.b", new Uint8Array(packetBytes));
    await until(() => wire.epoch === 2, "a connection to the other");
  });

  it("R28: the server sends a message once, however many handlers its subject has", async () => {
    const server = await start();
    const wire = await new NatsDialer({ servers: [server.url], name: "1", logger: silentLogger }).connect();
    ends.push(() => wire.close());
    const received: Uint8Array[] = [];
    const [unsubscribe] = [1, 2, 3].map(() => wire.subscribe("a.*", (_subject, data) => received.push(data)));
    unsubscribe?.();
    wire.publish("a.b", new Uint8Array(1));
    await until(() => received.length === 2, "both handlers");
    expect(received[0]).toBe(received[1]);
  });

  it("repeated attempts at a frozen server leave no socket open", async () => {
    const port = await freePorts(1);
    const sockets: Socket[] = [];
    const frozen = createServer((socket) => sockets.push(socket.resume())).listen(port, "127.0.0.1");
    const url = `nats://127.0.0.1:${port}`;
    const dialer = new NatsDialer({ servers: [url], name: "1", logger: silentLogger });
    expect([await dialer.tryServer(url), await dialer.tryServer(url)]).toEqual([undefined, undefined]);
    await until(
      () => sockets.length === 2 && sockets.every(({ closed }) => closed),
      "the end of both sockets",
    );
    frozen.close();
    await start(port);
    const wire = await dialer.tryServer(url);
    expect(wire?.server).toBe(url);
    await wire?.close();
  });

  it("a handler that throws does not stop the reader", async () => {
    const server = await start();
    const wire = await new NatsDialer({ servers: [server.url], name: "1", logger: silentLogger }).connect();
    ends.push(() => wire.close());
    const caught = caughtExceptions.transport;
    let seen = 0;
    wire.subscribe("a.b", () => {
      seen++;
      throw new Error("on purpose");
    });
    wire.publish("a.b", new Uint8Array(1));
    wire.publish("a.b", new Uint8Array(1));
    await until(() => seen === 2, "both");
    expect(caughtExceptions.transport - caught).toBe(2);
  });

  it("rejects an oversized publish, and every publish after close", async () => {
    const server = await start();
    const wire = await new NatsDialer({ servers: [server.url], name: "1", logger: silentLogger }).connect();
    expect(wire.publish("a.b", new Uint8Array(wire.maxPayloadBytes + 1))).toBe(false);
    await wire.close();
    expect(wire.publish("a.b", new Uint8Array(1))).toBe(false);
    expect(wire.connected).toBe(false);
    await wire.close();
  });
});

/** A client that subscribes and then stops reading, so that all buffers toward it fill up. */
function stalledSubscriber(port: number, subject: string): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connect(port, "127.0.0.1");
    socket.once("error", reject);
    socket.on("data", (data) => {
      if (data.includes("INFO")) socket.write(`CONNECT {"verbose":false}\r\nSUB ${subject} 1\r\nPING\r\n`);
      if (!data.includes("PONG")) return;
      socket.pause();
      resolve(socket);
    });
  });
}
