import type { BootId, GroupId, LeadReport, NodeId, ReplicaId } from "#proto";
import type { OperationRow, Step } from "../state/records.ts";
import type { PlacementState } from "../state/state.ts";
import type { ReportedNode } from "./reports.ts";

/** The copy of a shard to a new replica. The times are on the monotonic clock. */
export interface Copy {
  readonly startedMs: number;
  /** Whether an earlier placement leader saw its start. */
  readonly isInherited: boolean;
  /** What the replica had stored at `sampledMs`. */
  readonly bytes: number;
  readonly sampledMs: number;
  /** The rate so far, with more weight on the later part. */
  readonly bytesPerMs?: number | undefined;
  readonly progressedMs: number;
  readonly restarts: number;
  /** Since when the shard's leader has been unable to reach the target. */
  readonly unreachableSinceMs?: number | undefined;
  /** The processes of the target that have reported during the copy. */
  readonly targetBoots: readonly BootId[];
}

/** What this placement leader has measured of the operations. */
export interface Timings {
  /** The running copies, by their first new replica. A copy can outlast its operation (R107). */
  readonly copies: ReadonlyMap<ReplicaId, Copy>;
  /** The recent rate of one copy, at the concurrency at which they ran. */
  readonly bytesPerMs?: number | undefined;
  /** The recent duration of each kind of step. Copies that count for the rate are left out. */
  readonly stepMs: ReadonlyMap<Step["kind"], number>;
}

export const noTimings: Timings = { copies: new Map(), stepMs: new Map() };

/** The duration of a smaller copy is mostly latency, and says nothing about the rate. */
export const timedBytesMin: number = 256 * 1024;
/** The start of a copy says nothing about its rate, because it waits for the receiver's claim (ADR 89). */
const untimedShare = 0.03;
/** The time constant with which a measurement loses weight. */
const decayMs = 10_000;
/** A copy that has restarted more often no longer counts as making progress, so that it can time out. */
const restartsMax = 8;

/** The part of the model that the measurements need. */
interface Observed {
  readonly nowMs: number;
  readonly state: PlacementState;
  readonly nodes: ReadonlyMap<
    NodeId,
    { readonly reported?: Pick<ReportedNode, "lastSeenMs" | "boot" | "absent"> }
  >;
  readonly shards: ReadonlyMap<
    GroupId,
    { readonly leader?: { readonly nodeId: NodeId } | undefined; readonly lead?: LeadReport | undefined }
  >;
}

/** The ratio of two decaying sums. It keeps its value while nothing is added. */
class DecayingRatio {
  #numerator = 0;
  #denominator = 0;
  #addedMs = Number.NEGATIVE_INFINITY;

  add(numerator: number, denominator: number, nowMs: number): void {
    const kept = decayMs / (decayMs + nowMs - this.#addedMs);
    this.#numerator = this.#numerator * kept + numerator;
    this.#denominator = this.#denominator * kept + denominator;
    this.#addedMs = nowMs;
  }

  get value(): number | undefined {
    return this.#numerator > 0 && this.#denominator > 0 ? this.#numerator / this.#denominator : undefined;
  }
}

interface RunningStep {
  readonly row: OperationRow;
  /** Undefined if the step began before this term. */
  readonly sinceMs: number | undefined;
}

/** Measures steps and copies during one placement term. The next leader does not inherit the results. */
export class TimingTracker {
  #steps: ReadonlyMap<number, RunningStep> | undefined;
  #copies: ReadonlyMap<ReplicaId, Copy> = new Map();
  readonly #stepMs = new Map<Step["kind"], DecayingRatio>();
  #rate = new DecayingRatio();
  #rateLimit = 0;
  readonly #targets = new Map<NodeId, NodeId[]>();

  /** The nodes to which `sender` is copying shards. */
  targetsOf(sender: NodeId): readonly NodeId[] {
    return this.#targets.get(sender) ?? [];
  }

  update(model: Observed): Timings {
    const { nowMs, state } = model;
    if (this.#rateLimit !== state.settings.move_bytes_per_s) this.#rate = new DecayingRatio();
    this.#rateLimit = state.settings.move_bytes_per_s;
    const isInherited = this.#steps === undefined;
    const steps = new Map<number, RunningStep>();
    const copies = new Map<ReplicaId, Copy>();
    this.#targets.clear();
    for (const row of state.operations.values()) {
      const before = this.#steps?.get(row.id);
      if (before !== undefined && row.at > before.row.at) this.#recordStep(before, nowMs);
      if (row.state !== "running") continue;
      steps.set(
        row.id,
        before?.row.at === row.at ? before : { row, sinceMs: isInherited ? undefined : nowMs },
      );
      const replica = receiverOf(row);
      if (replica === undefined) continue;
      const times = { startedMs: nowMs, sampledMs: nowMs, progressedMs: nowMs };
      const copy = this.#copies.get(replica) ?? {
        ...times,
        isInherited,
        bytes: 0,
        restarts: 0,
        targetBoots: [],
      };
      copies.set(replica, this.#observeTarget(model, row, this.#sample(model, row, copy)));
    }
    this.#steps = steps;
    this.#copies = copies;
    const stepMs = new Map([...this.#stepMs].map(([kind, { value = 0 }]) => [kind, value]));
    return { copies, stepMs, bytesPerMs: this.#rate.value };
  }

  #observeTarget({ nowMs, nodes, shards }: Observed, { group, move }: OperationRow, copy: Copy): Copy {
    const sender = shards.get(group)?.leader?.nodeId;
    if (sender === undefined || move?.to === undefined) return copy;
    this.#targets.set(sender, [...this.targetsOf(sender), move.to]);
    const isUnreachable = nodes.get(sender)?.reported?.absent.has(move.to) === true;
    const boot = nodes.get(move.to)?.reported?.boot;
    const isNewBoot = boot !== undefined && !copy.targetBoots.includes(boot);
    return {
      ...copy,
      unreachableSinceMs: isUnreachable ? (copy.unreachableSinceMs ?? nowMs) : undefined,
      targetBoots: isNewBoot ? [...copy.targetBoots, boot] : copy.targetBoots,
    };
  }

  #sample({ nowMs, nodes, shards }: Observed, { group, move }: OperationRow, copy: Copy): Copy {
    const { leader, lead } = shards.get(group) ?? {};
    const bytes = lead?.copiedBytes;
    // Every change of the bytes is reported, so they are those of the node's latest report.
    const sampledMs = leader && nodes.get(leader.nodeId)?.reported?.lastSeenMs;
    if (bytes === undefined || bytes === copy.bytes || sampledMs === undefined || sampledMs <= copy.sampledMs)
      return copy;
    if (bytes < copy.bytes) return { ...copy, bytes, sampledMs, restarts: copy.restarts + 1 };
    const progressedMs = copy.restarts > restartsMax ? copy.progressedMs : nowMs;
    if (copy.isInherited || bytes < untimedShare * (move?.bytes ?? 0))
      return { ...copy, bytes, sampledMs, progressedMs, startedMs: sampledMs, isInherited: false };
    const tookMs = sampledMs - copy.sampledMs;
    if (bytes >= timedBytesMin) this.#rate.add(bytes - copy.bytes, tookMs, nowMs);
    // The weight of a moment grows linearly with the copy's age, because a stream starts slowly.
    const kept = ((copy.sampledMs - copy.startedMs) / (sampledMs - copy.startedMs)) ** 2;
    const latest = (bytes - copy.bytes) / tookMs;
    const bytesPerMs = kept * (copy.bytesPerMs ?? latest) + (1 - kept) * latest;
    return { ...copy, bytes, sampledMs, bytesPerMs, progressedMs };
  }

  #recordStep({ row, sinceMs }: RunningStep, nowMs: number): void {
    const step = row.steps[row.at];
    if (step === undefined || step.kind === "turn" || sinceMs === undefined) return;
    const copy = copyOf({ copies: this.#copies }, row);
    const bytes = row.move?.bytes ?? 0;
    if (copy !== undefined && bytes >= timedBytesMin) {
      // The part after the last sample. That is all of it if the copy has ended before its first report.
      this.#rate.add(Math.max(0, bytes - copy.bytes), nowMs - copy.sampledMs, nowMs);
      return;
    }
    const mean = this.#stepMs.getOrInsertComputed(step.kind, () => new DecayingRatio());
    mean.add(nowMs - sinceMs, 1, nowMs);
  }
}

function receiverOf({ steps, at }: OperationRow): ReplicaId | undefined {
  const step = steps[at];
  return step?.kind === "caughtUp" ? step.replicas[0] : undefined;
}

/** Returns the copy that the operation is waiting for. */
export function copyOf({ copies }: Pick<Timings, "copies">, row: OperationRow): Copy | undefined {
  const replica = receiverOf(row);
  return replica === undefined ? undefined : copies.get(replica);
}
