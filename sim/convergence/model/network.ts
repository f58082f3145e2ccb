import type { Address } from "#proto";
import type { Clock } from "#runtime";
import type { RpcHandler, RpcResult } from "#transport";

const latencyMs = 1;

/** Wraps one callback of a process. For a request, `cause` is its RPC method. */
export type Around = (at: Address, cause: number | "timer" | "response" | "event", run: () => void) => void;

/** Delivers encoded messages between processes, without the cost of packets and heartbeats. */
export class Network {
  readonly clock: Clock;
  readonly endpoints: Map<Address, Endpoint> = new Map();
  /** The addresses that neither send nor receive. */
  readonly isolated: Set<Address> = new Set();
  /** A benchmark replaces this to measure a process. */
  around: Around = (_at, _cause, run) => run();
  #boots = 0;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  connect(address: Address): Endpoint {
    this.#boots += 1;
    const endpoint = new Endpoint(this, address, `boot${this.#boots}`);
    this.endpoints.set(address, endpoint);
    return endpoint;
  }
}

/** The messages and timers of one process. None of its callbacks runs after `close`. */
export class Endpoint {
  readonly address: Address;
  readonly boot: string;
  readonly clock: Clock;
  onEvent: (body: Uint8Array) => void = () => {};
  readonly #network: Network;
  readonly #handlers = new Map<number, RpcHandler>();

  constructor(network: Network, address: Address, boot: string) {
    this.#network = network;
    this.address = address;
    this.boot = boot;
    const { clock } = network;
    this.clock = {
      nowMs: () => clock.nowMs(),
      wallMicros: () => clock.wallMicros(),
      idleMs: () => clock.idleMs(),
      after: (delayMs, run) => clock.after(delayMs, () => this.#run("timer", run)),
      soon: (run) => clock.soon(() => this.#run("timer", run)),
    };
  }

  close(): void {
    this.#network.endpoints.delete(this.address);
  }

  serve(method: number, handler: RpcHandler): void {
    this.#handlers.set(method, handler);
  }

  call(
    to: Address,
    method: number,
    body: Uint8Array,
    timeoutMs: number,
    done: (result: RpcResult) => void,
  ): void {
    let isOpen = true;
    const end = (result: RpcResult): void => {
      if (!isOpen) return;
      isOpen = false;
      cancel();
      done(result);
    };
    const cancel = this.clock.after(timeoutMs, () => end({ ok: false, reason: "timeout", sent: true }));
    const peer = this.#network.endpoints.get(to);
    if (peer === undefined) return;
    const reply = (response: Uint8Array): void =>
      peer.#deliver(this, "response", () => end({ ok: true, body: response }));
    this.#deliver(peer, method, () => peer.#handlers.get(method)?.(this, body, reply));
  }

  send(to: Address, _channel: string, body: Uint8Array): "queued" {
    const peer = this.#network.endpoints.get(to);
    if (peer !== undefined) this.#deliver(peer, "event", () => peer.onEvent(body));
    return "queued";
  }

  #deliver(to: Endpoint, cause: Parameters<Around>[1], run: () => void): void {
    const { isolated, clock } = this.#network;
    if (isolated.has(this.address) || isolated.has(to.address)) return;
    clock.after(latencyMs, () => to.#run(cause, run));
  }

  #run(cause: Parameters<Around>[1], run: () => void): void {
    if (this.#network.endpoints.get(this.address) === this) this.#network.around(this.address, cause, run);
  }
}
