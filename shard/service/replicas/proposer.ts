import {
  type ExpireCommand,
  encodeExpire,
  encodeKeepHistory,
  encodeMergeStep,
  encodeNoop,
  encodeSettle,
  encodeSplit,
  encodeWatermark,
  type GroupId,
  type KeepHistory,
  type MergeStep,
  type SettleCommand,
  type SplitCommand,
  type WatermarkCommand,
} from "#proto";
import type { GroupHost, ProposeOutcome } from "#raft/host";
import type {
  ClockResult,
  ExpireApplied,
  MergeApplied,
  MergeResult,
  SplitApplied,
  SplitResult,
} from "../../apply/command.ts";
import { validateMergeStep } from "../../apply/merge.ts";
import { validateSplit } from "../../apply/split.ts";
import type { LocalShards, ReadyShard } from "./local-shards.ts";

/** `refused`: the command is in no log. `unknown`: it may still be applied, and a retry is safe. */
export type Undecided = { readonly kind: "refused"; readonly reason: string } | { readonly kind: "unknown" };

export type SplitOutcome = SplitResult | Undecided;
export type MergeOutcome = MergeResult | Undecided;

/** A log command that the node proposes itself, not on behalf of a router. */
export interface Proposal<Result> {
  /** Returns the result if the command is already known to be void. */
  readonly resultIfVoid: (shard: ReadyShard) => Result | undefined;
  readonly encode: (clusterVersion: number) => Uint8Array;
  /** Extracts the result from the return value of `apply`. */
  readonly resultOf: (applied: unknown) => Result;
}

export function splitProposal(request: SplitCommand): Proposal<SplitResult> {
  return {
    resultIfVoid: ({ descriptor }) => {
      const reason = validateSplit(request, descriptor);
      return reason === undefined ? undefined : { kind: "void", reason, current: descriptor };
    },
    encode: () => encodeSplit(request),
    resultOf: (applied) => (applied as SplitApplied).split,
  };
}

export function mergeProposal(step: MergeStep): Proposal<MergeResult> {
  return {
    resultIfVoid: ({ descriptor, machine }) => {
      const reason = validateMergeStep(step, descriptor, machine.frozen);
      return reason === undefined ? undefined : { kind: "void", reason };
    },
    encode: () => encodeMergeStep(step),
    resultOf: (applied) => (applied as MergeApplied).merge,
  };
}

/** Advances an idle shard's clock (R24). The result is the clock. */
export const noopProposal: Proposal<number> = {
  resultIfVoid: () => undefined,
  encode: () => encodeNoop(),
  resultOf: (applied) => (applied as ClockResult).clockMicros,
};

/** A no-op that also raises the clock to `floorMicros`, if that is given (R76). */
export function floorProposal(floorMicros: number | undefined): Proposal<number> {
  return { ...noopProposal, encode: () => encodeNoop(floorMicros) };
}

/** Deletes expired keys (R26). The result is their number. */
export function expireProposal(command: ExpireCommand): Proposal<number> {
  return {
    resultIfVoid: () => undefined,
    encode: () => encodeExpire(command),
    resultOf: (applied) => (applied as ExpireApplied).expired,
  };
}

/** Moves a shard's expiry watermark (R26). The result is the shard's clock. */
export function watermarkProposal(command: WatermarkCommand): Proposal<number> {
  return { ...noopProposal, encode: () => encodeWatermark(command) };
}

/** Finishes a part or deletes a commit record for their coordinator. The result is the shard's clock. */
export function settleProposal(command: SettleCommand): Proposal<number> {
  return { ...noopProposal, encode: () => encodeSettle(command) };
}

/** Starts or extends the change log. The result is the shard's clock. */
export function retentionProposal(retention: KeepHistory): Proposal<number> {
  return { ...noopProposal, encode: () => encodeKeepHistory(retention) };
}

/** Validates and proposes internal commands on the leader (R12). */
export class Proposer {
  readonly #host: GroupHost;
  readonly #shards: LocalShards;
  readonly #clusterVersion: () => number;
  readonly #barrier: () => string | undefined;

  constructor(
    host: GroupHost,
    shards: LocalShards,
    clusterVersion: () => number,
    barrier: () => string | undefined = () => undefined,
  ) {
    this.#barrier = barrier;
    this.#host = host;
    this.#shards = shards;
    this.#clusterVersion = clusterVersion;
  }

  propose<Result>(
    group: GroupId,
    proposal: Proposal<Result>,
    done: (outcome: Result | Undecided) => void,
  ): void {
    const reject = (reason: string): void => done({ kind: "refused", reason });
    const shard = this.#shards.get(group);
    if (shard === undefined) return reject("this node has no replica of the shard");
    if (!shard.machine.leadership.isLeader) return reject("this node is not the shard's leader");
    const barrier = this.#barrier();
    if (barrier !== undefined) return reject(barrier);
    const voidResult = proposal.resultIfVoid(shard);
    if (voidResult !== undefined) return done(voidResult);
    const command = proposal.encode(this.#clusterVersion());
    this.#host.propose(group, command, (outcome) =>
      done(outcome.kind === "applied" ? proposal.resultOf(outcome.result) : undecided(outcome)),
    );
  }
}

function undecided(outcome: Exclude<ProposeOutcome, { kind: "applied" }>): Undecided {
  switch (outcome.kind) {
    case "refused":
      return { kind: "refused", reason: outcome.reason };
    case "dropped":
      return { kind: "refused", reason: "leadership was lost" };
    default:
      return { kind: "unknown" };
  }
}
