import { type Clock, silentLogger } from "#runtime";
import { Mesh, type MeshOptions } from "../../mesh/mesh.ts";
import { Rpc } from "../../rpc/rpc.ts";
import type { Channel, Sender, TransportEvent } from "../../transport.ts";
import type { Wire } from "../../wire.ts";

/** A network under test: real NATS, or the simulated network with its virtual clock. */
export interface TestNetwork {
  readonly clock: Clock;
  /** Returns a connected wire for a host. */
  wire(host: string): Promise<Wire>;
  /** Lets time pass until the condition holds. Throws after a generous timeout. */
  until(holds: () => boolean, what: string): Promise<void>;
  /** Kills the network's server abruptly. */
  kill(): Promise<void>;
  restart(): Promise<void>;
  close(): Promise<void>;
}

/** Test cases by title. */
export type Cases = Readonly<Record<string, (fixture: Fixture) => Promise<void>>>;

export const cluster = "c0ffee00c0ffee00c0ffee00c0ffee00";

export interface RecordingNode {
  readonly mesh: Mesh;
  readonly wire: Wire;
  /** All received messages, in order of arrival. */
  readonly received: { readonly from: Sender; readonly channel: Channel; readonly body: Uint8Array }[];
  readonly events: TransportEvent[];
  bursts: number;
}

type NodeOptions = Partial<MeshOptions> & { readonly self: string };

/** Creates nodes on a network and closes them at the end of a test case. */
export class Fixture {
  readonly clock: Clock;
  readonly meshes: Mesh[] = [];
  readonly #network: TestNetwork;

  constructor(network: TestNetwork) {
    this.#network = network;
    this.clock = network.clock;
  }

  wire(host: string): Promise<Wire> {
    return this.#network.wire(host);
  }

  until(holds: () => boolean, what: string): Promise<void> {
    return this.#network.until(holds, what);
  }

  kill(): Promise<void> {
    return this.#network.kill();
  }

  restart(): Promise<void> {
    return this.#network.restart();
  }

  /** Closes a mesh that was created elsewhere together with the fixture. */
  own(mesh: Mesh): void {
    this.meshes.push(mesh);
  }

  async close(): Promise<void> {
    await Promise.all(this.meshes.map((mesh) => mesh.close()));
    await this.#network.close();
  }

  /** @param prepare - registers handlers before any message can arrive */
  async mesh(
    options: NodeOptions,
    prepare: (mesh: Mesh) => void = () => {},
  ): Promise<{ mesh: Mesh; wire: Wire }> {
    const wire = options.wire ?? (await this.wire(options.self));
    const mesh = new Mesh({
      clusterName: "test",
      clusterId: cluster,
      boot: `b${options.self}`,
      clock: this.clock,
      logger: silentLogger,
      ...options,
      wire,
    });
    this.own(mesh);
    prepare(mesh);
    await this.settled(wire);
    return { mesh, wire };
  }

  /** Creates a mesh that records its messages and events. */
  async node(options: NodeOptions): Promise<RecordingNode> {
    const recorded: Omit<RecordingNode, "mesh" | "wire"> = { received: [], events: [], bursts: 0 };
    const made = await this.mesh(options, (mesh) => {
      for (const channel of ["raft", "request", "response", "bulk", "event"] as const) {
        mesh.handle(channel, (from, body) =>
          recorded.received.push({ from, channel, body: new Uint8Array(body) }),
        );
      }
      mesh.onEvent((event) => recorded.events.push(event));
      mesh.onBurstEnd(() => {
        recorded.bursts++;
      });
    });
    return Object.assign(recorded, made);
  }

  async rpcNode(options: NodeOptions): Promise<{ mesh: Mesh; rpc: Rpc }> {
    const { mesh } = await this.mesh(options);
    const boot = options.boot ?? `b${options.self}`;
    return { mesh, rpc: new Rpc({ transport: mesh, boot, clock: this.clock, logger: silentLogger }) };
  }

  /** Waits until the server knows all subscriptions so far, by sending a message to the wire itself. */
  async settled(wire: Wire): Promise<void> {
    let round = false;
    const subject = `settle.${++this.#rounds}.x`;
    const stop = wire.subscribe(subject, () => {
      round = true;
    });
    wire.publish(subject, new Uint8Array(0));
    await this.until(() => round, "the subscriptions");
    stop();
  }

  #rounds = 0;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export function bytes(of: string): Uint8Array {
  return encoder.encode(of);
}

export function text(of: Uint8Array): string {
  return decoder.decode(of);
}

/** The bodies of all received messages, as strings. */
export function texts(of: RecordingNode): string[] {
  return of.received.map(({ body }) => text(body));
}

export function range(count: number): number[] {
  return Array.from({ length: count }, (_, i) => i);
}
