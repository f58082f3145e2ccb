import type { BootId, NodeId } from "#proto";
import type { Clock, Logger, Random } from "#runtime";
import type { Engine } from "#storage";
import type { Transport } from "#transport";
import type { HostLimits, HostTiming } from "./config.ts";
import type { MakeCore } from "./core-config.ts";
import type { GroupView, StateMachineFactory } from "./types.ts";

export interface HostOptions {
  readonly nodeId: NodeId;
  readonly boot: BootId;
  /** No other process has ever run under this node id, so none has renewed a lease (R17). */
  readonly isFirstRun?: boolean;
  readonly engine: Engine;
  readonly transport: Transport;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly timing: HostTiming;
  readonly limits: HostLimits;
  readonly factory: StateMachineFactory;
  /** Called once on a fatal error (R8, R11). No message is sent and no callback runs afterwards. */
  readonly onFatal: (error: Error) => void;
  /** Called after a turn in which a group's role, term or leader changed. */
  readonly onLeadershipChange?: (view: GroupView) => void;
  /** Whether this node is in the cold tier, where a slow disk is expected (R39). Defaults to never. */
  readonly isCold?: () => boolean;
  /**
   * Whether this process uses most of the CPU that it can get. Its delays then do not make it a slow node
   * (R39). Called on every tick. Defaults to never.
   */
  readonly isCpuBound?: () => boolean;
  /** False until this node's clock was compared with another node's (R112). Defaults to always. */
  readonly isClockCompared?: () => boolean;
  readonly makeCore?: MakeCore;
}

/** Monotonic counters since the host started. */
export class HostStats {
  turns = 0;
  syncedTurns = 0;
  entriesAppended = 0;
  entriesApplied = 0;
  commandsProposed = 0;
  electionsWon = 0;
  snapshotsInstalled = 0;
  /** Outgoing snapshots that were rejected, timed out, or exceeded the retained log. */
  snapshotsFailed = 0;
  /** Bytes of snapshot streams. */
  snapshotBytesSent = 0;
  snapshotBytesReceived = 0;
  messagesToUnknown = 0;
  /** Messages that failed validation (R40). */
  messagesRefused = 0;
}
