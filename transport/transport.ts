import type { Address } from "#proto";

/** The purpose of a message. The receiver registers one handler per channel. */
export type Channel = "raft" | "request" | "response" | "bulk" | "event";

/**
 * `urgent` messages (votes, acknowledgements, heartbeats) bypass the flow-control window (R28); `normal` ones
 * do not.
 */
export type Priority = "urgent" | "normal";

/** After `queued`, the next flush sends the message. With any other result, it was dropped unsent. */
export type SendResult = "queued" | "window_full" | "disconnected" | "too_large";

/** The process that sent a packet (R1). */
export interface Sender {
  readonly address: Address;
  readonly boot: string;
}

/** Two such intervals stay below the shortest election timeout, which is six usual ones. */
export const restFactor = 2.5;

export type TransportEvent =
  /** The connection to the network was established or re-established. Messages in flight may be lost. */
  | { readonly kind: "connected"; readonly epoch: number }
  | { readonly kind: "disconnected" }
  /** The first packet from a peer, from a new process at its address, or since `peer_absent`. */
  | { readonly kind: "peer_up"; readonly peer: Sender }
  /** The peer lost its connection to the network and reconnected. Messages in flight to it may be lost. */
  | { readonly kind: "peer_reconnected"; readonly address: Address }
  /** The first "no responders" reply since the peer's last packet. It may be followed by `peer_absent`. */
  | { readonly kind: "peer_doubted"; readonly address: Address }
  /** No process subscribes at this address, according to repeated NATS "no responders" replies (R21). */
  | { readonly kind: "peer_absent"; readonly address: Address };

/**
 * At-most-once messaging between nodes. Each flush sends one packet per destination, and each packet
 * identifies both ends. The transport applies flow control, and fragments messages that exceed the network's
 * packet limit.
 *
 * NATS may lose messages, but never duplicates them or reorders them within a connection. A change of the
 * server may reorder them (R109), and the simulated network may do all three.
 */
export interface Transport {
  readonly self: Address;
  /** Size of the largest message that `send` accepts. */
  readonly maxMessageBytes: number;
  readonly connected: boolean;
  /**
   * Queues `body` for the next `flush`, which runs automatically after the next socket poll (`Clock.soon`)
   * unless it is called earlier. A message to `self` bypasses the network: it is delivered after the next
   * poll, and a response to it follows without another poll. The caller must not modify `body` afterwards.
   */
  send(to: Address, channel: Channel, body: Uint8Array, priority?: Priority): SendResult;
  /** Sends one packet to each destination with queued messages. They reach the socket by `Clock.soon`. */
  flush(): void;
  /**
   * Announces that the caller will `flush` after the next poll. The automatic flush waits for that call, so
   * that one packet is sent instead of two. If the call does not come, the automatic flush runs one poll
   * later.
   */
  expectFlush(): void;
  /**
   * Registers a callback that runs at the start of each flush, so that a batching layer can send its batch.
   * The latest callback runs first, because a higher layer may add to the batch of a lower one.
   * @returns a function that schedules an automatic flush, as `send` does
   */
  onFlush(beforeFlush: () => void): () => void;
  /**
   * Registers the handler of a channel. `body` is a view that may pin a larger buffer, so copy what you
   * retain. An exception from the handler is counted and logged with the sender's address; it never stops the
   * reader.
   */
  handle(channel: Channel, handler: (from: Sender, body: Uint8Array) => void): void;
  onEvent(handler: (event: TransportEvent) => void): void;
  /** Registers a callback that runs once after each burst of received packets has been dispatched. */
  onBurstEnd(handler: () => void): void;
  /**
   * Replaces the set of peers that receive heartbeats. `body` is called for each heartbeat; returning
   * undefined suppresses the heartbeat (R8).
   */
  heartbeat(peers: readonly Address[], body: () => Uint8Array | undefined): void;
  /**
   * Makes the interval of heartbeats `restFactor` times as long. With false, it restores the interval and
   * sends one at once.
   */
  setResting(isResting: boolean): void;
  onHeartbeat(handler: (from: Sender, body: Uint8Array) => void): void;
  /** Monotonic time of the last packet from this peer; undefined if there has been none. */
  lastSeenMs(peer: Address): number | undefined;
  close(): Promise<void>;
}
