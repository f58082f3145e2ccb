import { txnOpsMax } from "#proto";
import { type Permit, WorkQueue } from "#runtime";
import type { Context } from "../../core/calls/call.ts";
import type { Failure } from "../../core/outcome.ts";
import { isFailure, type Procedure, sleep, wait } from "../../core/procedure.ts";

/**
 * The keys of the first slice. Replicas apply a command without yielding, and other requests wait behind all
 * that are committed together, so about one slice is in flight (R90).
 */
export const sliceKeysDefault = 192;
/**
 * Most of the cost of so small a slice is that of its log entry. Slices therefore grow up to the limit of a
 * command, and shrink again if one takes this much longer than the fastest, as on a busy node.
 */
const addedMsMax = 40;
/** The fixed cost of a command, in keys. */
const commandCostKeys = 16;
/** A command that takes longer spends the rest on disks and the network, so the window grows with it. */
const commandMs = 15;
/**
 * The pause after a slice, as a share of its duration and at most. The followers apply it meanwhile, and the
 * requests that it has delayed finish. Load lengthens a slice, and the pause with it.
 */
const pauseShare = 0.5;
const pauseMsMax = 10;
/**
 * No command starts after this share of the timeout, once there is progress to report. A busy replica can
 * take ten times as long for one command as for the others, and a command that times out loses the count.
 */
const sendingShare = 0.5;
const outOfTime: Failure = {
  kind: "failed",
  code: "timeout",
  detail: "the timeout expired before all keys were deleted",
  outcome: "not_applied",
  attempts: 0,
};

/** Decides when the commands of one range delete are sent. */
export class DeletePace {
  readonly #context: Pick<Context, "clock" | "cache">;
  readonly #keyspace: string;
  readonly #timeoutMs: number;
  #deadlineMs: number;
  #sliceKeys: number;
  readonly #isSizeFixed: boolean;
  /** How many full commands may be in flight. */
  #overlap = 1;
  readonly #queue: WorkQueue;
  /** The duration of the fastest command. */
  #fastestMs = Number.POSITIVE_INFINITY;
  #latestMs = 0;

  constructor(
    context: Pick<Context, "clock" | "cache">,
    { keyspace, timeoutMs }: { readonly keyspace: string; readonly timeoutMs: number },
    fixedSliceKeys: number | undefined,
  ) {
    this.#context = context;
    this.#keyspace = keyspace;
    this.#timeoutMs = timeoutMs;
    this.#deadlineMs = context.clock.nowMs() + timeoutMs;
    this.#sliceKeys = fixedSliceKeys ?? sliceKeysDefault;
    this.#isSizeFixed = fixedSliceKeys !== undefined;
    this.#queue = new WorkQueue(context.clock, this.#windowKeys);
  }

  /** The limit of the next slice. */
  get sliceKeys(): number {
    return this.#sliceKeys;
  }

  get #windowKeys(): number {
    return (commandCostKeys + this.#sliceKeys) * this.#overlap;
  }

  get leftMs(): number {
    return this.#deadlineMs - this.#context.clock.nowMs();
  }

  extend(ms: number): void {
    this.#deadlineMs += ms;
  }

  /** Waits until the window has room for a command. The caller must release the permit. */
  admit(keys: () => number): Procedure<Permit> {
    return wait((start) => this.#queue.submit({ size: () => commandCostKeys + keys(), start }));
  }

  /** Sends a command, unless it could time out: its outcome would be unknown, and the count with it (R24). */
  *send<Outcome>(
    start: (timeoutMs: number, done: (outcome: Outcome | Failure) => void) => void,
  ): Procedure<Outcome | Failure> {
    const { clock, cache } = this.#context;
    const hasProgress = this.#fastestMs < Number.POSITIVE_INFINITY;
    if (this.leftMs <= (hasProgress ? (1 - sendingShare) * this.#timeoutMs : 0)) return outOfTime;
    const startMs = clock.nowMs();
    const outcome = yield* wait<Outcome | Failure>((done) => start(this.leftMs, done));
    if (isFailure(outcome)) return outcome;
    this.#latestMs = clock.nowMs() - startMs;
    this.#fastestMs = Math.min(this.#fastestMs, this.#latestMs);
    // Commands on different nodes do not delay the same requests.
    const replicas = cache.keyspace(this.#keyspace)?.descriptor.replicas;
    const nodeSets = replicas === undefined ? 1 : Math.floor(cache.nodes.length / replicas);
    this.#overlap = Math.max(1, nodeSets) * Math.max(1, this.#fastestMs / commandMs);
    this.#queue.capacity = this.#windowKeys;
    return outcome;
  }

  /** Sets the size of the next slices from the duration of a full one. */
  resize(): void {
    if (this.#isSizeFixed) return;
    const factor = Math.min(2, addedMsMax / (this.#latestMs - this.#fastestMs));
    this.#sliceKeys = Math.max(sliceKeysDefault, Math.min(txnOpsMax, Math.floor(factor * this.#sliceKeys)));
    this.#queue.capacity = this.#windowKeys;
  }

  /** Leaves the nodes to other requests after a command. The caller keeps its permit meanwhile. */
  pause(): Procedure {
    return sleep(this.#context.clock, Math.min(pauseShare * this.#latestMs, pauseMsMax));
  }
}
