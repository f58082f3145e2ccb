import {
  type ExpireCommand,
  encodeExpire,
  encodeFloor,
  encodeKeepHistory,
  encodeMergeStep,
  encodeSplit,
  encodeWatermark,
  type GroupId,
  type KeepHistory,
  type MergeStep,
  type SplitCommand,
  type WatermarkCommand,
} from "#proto";
import type { GroupHost, ProposeOutcome } from "#raft/host";
import type {
  ExpireApplied,
  FloorResult,
  MergeApplied,
  MergeResult,
  SplitApplied,
  SplitResult,
} from "../apply/command.ts";
import { mergeProblem } from "../apply/merge.ts";
import { splitProblem } from "../apply/split.ts";
import type { LocalShards, ReadyShard } from "./local-shards.ts";

/** `refused`: the command is in no log. `unknown`: it may still be applied, and a retry is safe. */
export type Undecided = { readonly kind: "refused"; readonly reason: string } | { readonly kind: "unknown" };

export type SplitOutcome = SplitResult | Undecided;
export type MergeOutcome = MergeResult | Undecided;

/** A log command that the node proposes itself, not on behalf of a router. */
export interface ShardOrder<Result> {
  /** Returns the result if the command is already known to be void. */
  readonly voidIn: (shard: ReadyShard) => Result | undefined;
  readonly encode: () => Uint8Array;
  /** Extracts the result from the return value of `apply`. */
  readonly resultOf: (applied: unknown) => Result;
}

export function splitOrder(request: SplitCommand): ShardOrder<SplitResult> {
  return {
    voidIn: ({ descriptor }) => {
      const reason = splitProblem(request, descriptor);
      return reason === undefined ? undefined : { kind: "void", reason, current: descriptor };
    },
    encode: () => encodeSplit(request),
    resultOf: (applied) => (applied as SplitApplied).split,
  };
}

export function mergeOrder(step: MergeStep): ShardOrder<MergeResult> {
  return {
    voidIn: ({ descriptor, machine }) => {
      const reason = mergeProblem(step, descriptor, machine.frozen);
      return reason === undefined ? undefined : { kind: "void", reason };
    },
    encode: () => encodeMergeStep(step),
    resultOf: (applied) => (applied as MergeApplied).merge,
  };
}

/** Advances an idle shard's clock (R24). The result is the clock. */
export const floorOrder: ShardOrder<number> = {
  voidIn: () => undefined,
  encode: encodeFloor,
  resultOf: (applied) => (applied as FloorResult).clockMicros,
};

/** Deletes expired keys (R26). The result is their number. */
export function expireOrder(command: ExpireCommand): ShardOrder<number> {
  return {
    voidIn: () => undefined,
    encode: () => encodeExpire(command),
    resultOf: (applied) => (applied as ExpireApplied).expired,
  };
}

/** Moves a shard's expiry watermark (R26). The result is the shard's clock. */
export function watermarkOrder(command: WatermarkCommand): ShardOrder<number> {
  return { ...floorOrder, encode: () => encodeWatermark(command) };
}

/** Starts or extends the change log. The result is the shard's clock. */
export function keepOrder(how: KeepHistory): ShardOrder<number> {
  return { ...floorOrder, encode: () => encodeKeepHistory(how) };
}

/** Validates and proposes internal commands on the leader (R12). */
export class OrderDoor {
  readonly #host: GroupHost;
  readonly #shards: LocalShards;
  readonly #clusterVersion: () => number;

  constructor(host: GroupHost, shards: LocalShards, clusterVersion: () => number) {
    this.#host = host;
    this.#shards = shards;
    this.#clusterVersion = clusterVersion;
  }

  carryOut<Result>(
    group: GroupId,
    order: ShardOrder<Result>,
    done: (outcome: Result | Undecided) => void,
  ): void {
    const refuse = (reason: string): void => done({ kind: "refused", reason });
    const shard = this.#shards.get(group);
    if (shard === undefined) return refuse("this node has no replica of the shard");
    if (!shard.machine.leadership.isLeader) return refuse("this node is not the shard's leader");
    const nothing = order.voidIn(shard);
    if (nothing !== undefined) return done(nothing);
    const command = order.encode();
    const tooNew = shard.machine.tooNewBecause(command, this.#clusterVersion());
    if (tooNew !== undefined) return refuse(tooNew);
    this.#host.propose(group, command, (outcome) =>
      done(outcome.kind === "applied" ? order.resultOf(outcome.result) : undecided(outcome)),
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
