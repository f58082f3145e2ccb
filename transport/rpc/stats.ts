export type RpcFailure =
  /** No answer in time. */
  | "timeout"
  /** The peer's process is gone, another one took its place, or it does not serve the method. */
  | "unreachable"
  /** The window to the peer is full; with `sent`, too many answers wait for the peer's window to us. */
  | "too_busy"
  /** Our own link to the network is down, or it or the peer's went down before the answer came. */
  | "disconnected"
  /** Beyond `maxMessageBytes`: it fails every time. */
  | "too_large";

export interface RpcStats {
  calls: number;
  answered: number;
  readonly failed: Record<RpcFailure, number>;
  served: number;
  /** Answers to calls that are over or never were, or from another peer than the asked one. */
  unknownResponses: number;
  /** Answers the transport did not take. */
  responsesLost: number;
  unservedRequests: number;
  malformed: number;
}

export function emptyRpcStats(): RpcStats {
  return {
    calls: 0,
    answered: 0,
    failed: { timeout: 0, unreachable: 0, too_busy: 0, disconnected: 0, too_large: 0 },
    served: 0,
    unknownResponses: 0,
    responsesLost: 0,
    unservedRequests: 0,
    malformed: 0,
  };
}
