import type { Address } from "#proto";
import type { Wire } from "../wire.ts";
import { asBuffer, flagJoin, flagNotice, isNotice, plainView } from "./packet.ts";
import { inboxSubject, isAddress, joinAddress, packetSubject, sourceOf } from "./subjects.ts";

/** `u8 version | u8 flags | body`. `flagJoin` makes the mesh of every build ignore the packet. */
const header = Buffer.of(1, flagJoin | flagNotice);

export interface NoticesOptions {
  readonly clusterName: string;
  readonly self: Address;
  readonly wire: Wire;
  /** Set on a stateless router, which NATS may deny that subscription. Only nodes may have it (R30). */
  readonly ignoresBroadcasts?: boolean;
  /** Also receives what this process sends to its own address or to all nodes. */
  readonly onNotice: (from: Address, body: Uint8Array) => void;
}

/**
 * Small unacknowledged messages that bypass the mesh. They work before the mesh exists, between processes
 * whose packets the lineage check drops, and between two processes at one address.
 */
export class Notices {
  readonly #options: NoticesOptions;
  readonly #subscriptions: readonly (() => void)[];

  constructor(options: NoticesOptions) {
    this.#options = options;
    const { clusterName, self, wire, onNotice } = options;
    const receive = (subject: string, data: Uint8Array): void => {
      if (!isNotice(data) || data[0] !== header[0]) return;
      const from = sourceOf(subject);
      const body = plainView(asBuffer(data), header.length, data.length - header.length);
      if (isAddress(from)) onNotice(from, body);
    };
    const addresses = options.ignoresBroadcasts === true ? [self] : [self, joinAddress];
    this.#subscriptions = addresses.map((address) =>
      wire.subscribe(inboxSubject("main", clusterName, address), receive),
    );
  }

  /** @returns false if the wire is disconnected and nothing was sent */
  send(to: Address, body: Uint8Array): boolean {
    const { clusterName, self, wire } = this.#options;
    return wire.publish(packetSubject("main", clusterName, to, self), Buffer.concat([header, body]));
  }

  /**
   * Sends to every node of the cluster.
   * @returns false if the wire is disconnected and nothing was sent
   */
  broadcast(body: Uint8Array): boolean {
    return this.send(joinAddress, body);
  }

  /** Leaves the wire open. */
  close(): void {
    for (const unsubscribe of this.#subscriptions) unsubscribe();
  }
}
