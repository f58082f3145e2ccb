/**
 * Called for each message of a subscription. `data` is a view that may pin a larger buffer.
 * @param noResponders - true if the server reports that a message with this reply subject had no subscriber;
 *   `data` is then empty. Every handler of one subscription subject receives the report.
 */
export type WireHandler = (subject: string, data: Uint8Array, noResponders: boolean) => void;

/**
 * The part of a publish/subscribe network that `Mesh` needs: unacknowledged, at-most-once delivery, ordered
 * between one publisher and one subscriber while both stay connected. The interface is small so that the same
 * `Mesh` runs over NATS and over the simulated network.
 */
export interface Wire {
  readonly connected: boolean;
  /** Number of times that this wire has connected; 0 before the first connection. */
  readonly epoch: number;
  /** Size limit of `data` in one publish. */
  readonly maxPayloadBytes: number;
  /**
   * Publishes a message and takes ownership of `data`. Does nothing while disconnected, because the NATS
   * client would buffer the message and silently drop it when it reconnects.
   * @param reply - the subject on which the server reports "no responders"
   * @returns false if nothing was sent
   */
  publish(subject: string, data: Uint8Array, reply?: string): boolean;
  /**
   * Subscribes to a subject, whose last token may be `*`. The subscription survives reconnects. An exception
   * from the handler is logged and never stops the reader.
   * @returns a function that unsubscribes
   */
  subscribe(subject: string, handler: WireHandler): () => void;
  /** Calls `handler` after each change of `connected`. Returns a function that removes the handler. */
  onStatus(handler: (connected: boolean) => void): () => void;
  /** Flushes pending publishes and closes the connection. Later publishes do nothing. */
  close(): Promise<void>;
}

/** A wire that knows its server, which a reconnect may change. */
export interface ServerWire extends Wire {
  /** The server's URL, as it was configured. */
  readonly server: string;
  /** The name that the server announces. */
  readonly serverName: string;
  /** The version that the server announces. */
  readonly serverVersion: string;
}

/** The server's permissions have rejected an operation. */
export interface Denial {
  readonly operation: "publish" | "subscription";
  readonly subject: string;
  /** The server's URL, as it was configured. */
  readonly server: string;
}

/** How often a denied operation is tried again, so that a corrected permission needs no restart. */
export const deniedRetryMs = 4_000;
