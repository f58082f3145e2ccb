export type RpcFailure =
  /** No response arrived in time. */
  | "timeout"
  /** The peer's process is gone, was replaced, or has no handler for the method. */
  | "unreachable"
  /** The window to the peer is full or, if `sent` is true, the peer's response queue is full. */
  | "too_busy"
  /** This node is disconnected, or either side lost its connection before the response arrived. */
  | "disconnected"
  /** The request exceeds `maxMessageBytes`. A retry cannot succeed. */
  | "too_large";

export class RpcStats {
  calls = 0;
  answered = 0;
  readonly failed: Record<RpcFailure, number> = {
    timeout: 0,
    unreachable: 0,
    too_busy: 0,
    disconnected: 0,
    too_large: 0,
  };
  served = 0;
  /** Responses to a completed or unknown request, from the wrong peer, or with an unknown status. */
  unknownResponses = 0;
  /** Responses that could not be sent. */
  responsesLost = 0;
  unservedRequests = 0;
  malformed = 0;
}
