/** Why a received packet or message was dropped. */
export type DropReason =
  /** Unknown format version. */
  | "version"
  /** The packet is from another cluster (R1). */
  | "cluster"
  /** Addressed to another node (R1). */
  | "destination"
  | "malformed"
  /** The packet is from a process that a newer one at the same address has superseded. */
  | "stale_boot"
  /** From a process that has not yet shown that its data directory is current (R1). */
  | "unverified_boot"
  /** Meant for another process of this node: an earlier one, or one on a copy of the data directory (R1). */
  | "other_process"
  /** A response to an earlier process of this node. */
  | "stale_response"
  | "unknown_channel"
  /** No handler is registered for the channel. */
  | "unhandled"
  /** Fragments that timed out or exceeded the memory limit of their source. */
  | "reassembly"
  /** The handler threw. */
  | "handler_threw";

/** Counters since the creation of a mesh, exported as metrics. Byte counts include packet headers. */
export class TransportStats {
  packetsSent = 0;
  packetsReceived = 0;
  bytesSent = 0;
  bytesReceived = 0;
  messagesSent = 0;
  messagesReceived = 0;
  /** Messages that this node sent to itself, bypassing the network. */
  messagesLocal = 0;
  heartbeatsSent = 0;
  heartbeatsReceived = 0;
  /** Packets that carry only an acknowledgement or a probe. */
  acksSent = 0;
  fragmentsSent = 0;
  fragmentsReceived = 0;
  packetsReassembled = 0;
  /** Messages rejected because the window to their destination was full (R28). */
  windowStalls = 0;
  /** Messages that were still queued when the connection was lost. */
  lostOnDisconnect = 0;
  noRespondersReceived = 0;
  readonly dropped: Record<DropReason, number> = {
    version: 0,
    cluster: 0,
    destination: 0,
    malformed: 0,
    stale_boot: 0,
    unverified_boot: 0,
    other_process: 0,
    stale_response: 0,
    unknown_channel: 0,
    unhandled: 0,
    reassembly: 0,
    handler_threw: 0,
  };
}
