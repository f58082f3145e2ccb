import { encodeMergeStep, encodeSplit, type GroupId, type MergeStep, type SplitCommand } from "#proto";
import type { GroupHost, ProposeOutcome } from "#raft/host";
import type {
  ClockResult,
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
  readonly command: Uint8Array;
  /** Returns the result if the command is already known to be void. */
  readonly resultIfVoid?: (shard: ReadyShard) => Result | undefined;
  /** Extracts the result from the return value of `apply`. */
  readonly resultOf: (applied: unknown) => Result;
}

export function splitProposal(request: SplitCommand): Proposal<SplitResult> {
  return {
    command: encodeSplit(request),
    resultIfVoid: ({ descriptor }) => {
      const reason = validateSplit(request, descriptor);
      return reason === undefined ? undefined : { kind: "void", reason, current: descriptor };
    },
    resultOf: (applied) => (applied as SplitApplied).split,
  };
}

export function mergeProposal(step: MergeStep): Proposal<MergeResult> {
  return {
    command: encodeMergeStep(step),
    resultIfVoid: ({ descriptor, machine }) => {
      const reason = validateMergeStep(step, descriptor, machine.frozen);
      return reason === undefined ? undefined : { kind: "void", reason };
    },
    resultOf: (applied) => (applied as MergeApplied).merge,
  };
}

/** A command that needs no validation. Its result is what `apply` returns for it. */
export function plainProposal<Applied extends ClockResult>(command: Uint8Array): Proposal<Applied> {
  return { command, resultOf: (applied) => applied as Applied };
}

/** Proposes a command in a shard led here. `done` receives undefined if it may not have been applied. */
export type ProposeMaintenance = <Applied extends ClockResult>(
  group: GroupId,
  command: Uint8Array,
  done: (applied: Applied | undefined) => void,
) => void;

/** Validates and proposes internal commands on the leader (R12). */
export class Proposer {
  readonly #host: GroupHost;
  readonly #shards: LocalShards;
  readonly #barrier: () => string | undefined;

  constructor(host: GroupHost, shards: LocalShards, barrier: () => string | undefined = () => undefined) {
    this.#barrier = barrier;
    this.#host = host;
    this.#shards = shards;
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
    const voidResult = proposal.resultIfVoid?.(shard);
    if (voidResult !== undefined) return done(voidResult);
    this.#host.propose(group, proposal.command, (outcome) =>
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
