import type { ConfChange, ConfState } from "./types.ts";

/**
 * Configuration changes as pure functions from one ConfState to the next (Raft thesis chapter 4).
 * @module
 */

/** Thrown for a change that is malformed or invalid for the current configuration. */
export class ConfChangeError extends Error {
  override readonly name = "ConfChangeError";
}

/**
 * The configuration after a change. `renewed` lists removed members, whose progress resets if the change
 * re-adds them.
 */
export interface NextConf {
  readonly conf: ConfState;
  readonly renewed: ReadonlySet<number>;
}

/** Whether `change` leaves a joint configuration. */
export function leavesJoint(change: ConfChange): boolean {
  return change.transition === "auto" && change.changes.length === 0;
}

/** Whether `change` enters a joint configuration, as any change of more than one member must. */
export function entersJoint(change: ConfChange): boolean {
  return change.transition !== "auto" || change.changes.length > 1;
}

export function isJoint(conf: ConfState): boolean {
  return conf.outgoing.length > 0;
}

/**
 * Returns the configuration that results from applying `change` to `conf`.
 * @throws ConfChangeError if the change is invalid, for example if no voter would remain or `conf` is already
 *   joint
 */
export function changeConf(conf: ConfState, change: ConfChange): NextConf {
  if (leavesJoint(change)) return { conf: leaveJoint(conf), renewed: new Set() };
  if (isJoint(conf)) throw new ConfChangeError("the configuration is joint and must be left first");
  const builder = new ConfBuilder(conf);
  if (!entersJoint(change)) {
    builder.apply(change);
    return builder.finish(false);
  }
  if (conf.voters.length === 0) throw new ConfChangeError("a configuration without voters cannot be joint");
  builder.enterJoint();
  builder.apply(change);
  return builder.finish(change.transition !== "explicit");
}

function leaveJoint(conf: ConfState): ConfState {
  if (!isJoint(conf)) throw new ConfChangeError("the configuration is not joint");
  return {
    voters: conf.voters,
    outgoing: [],
    learners: sorted(new Set([...conf.learners, ...conf.learnersNext])),
    learnersNext: [],
    autoLeave: false,
  };
}

/** A mutable configuration to which a change is being applied. */
class ConfBuilder {
  readonly #voters: Set<number>;
  #outgoing: ReadonlySet<number>;
  readonly #learners: Set<number>;
  readonly #learnersNext: Set<number>;
  readonly #renewed = new Set<number>();

  constructor(conf: ConfState) {
    this.#voters = new Set(conf.voters);
    this.#outgoing = new Set(conf.outgoing);
    this.#learners = new Set(conf.learners);
    this.#learnersNext = new Set(conf.learnersNext);
  }

  enterJoint(): void {
    this.#outgoing = new Set(this.#voters);
  }

  apply(change: ConfChange): void {
    for (const { kind, id } of change.changes) {
      if (!Number.isSafeInteger(id) || id <= 0) throw new ConfChangeError(`invalid replica id: ${id}`);
      if (kind === "voter") this.#makeVoter(id);
      else if (kind === "learner") this.#makeLearner(id);
      else this.#remove(id);
    }
    if (this.#voters.size === 0) throw new ConfChangeError("no voter would remain");
  }

  #makeVoter(id: number): void {
    this.#learners.delete(id);
    this.#learnersNext.delete(id);
    this.#voters.add(id);
  }

  #makeLearner(id: number): void {
    if (this.#learners.has(id)) return;
    this.#voters.delete(id);
    // An outgoing voter becomes a learner only when the joint configuration is left.
    if (this.#outgoing.has(id)) this.#learnersNext.add(id);
    else this.#learners.add(id);
  }

  #remove(id: number): void {
    const known = this.#voters.has(id) || this.#learners.has(id);
    this.#voters.delete(id);
    this.#learners.delete(id);
    this.#learnersNext.delete(id);
    if (known && !this.#outgoing.has(id)) this.#renewed.add(id);
  }

  finish(autoLeave: boolean): NextConf {
    const conf: ConfState = {
      voters: sorted(this.#voters),
      outgoing: sorted(this.#outgoing),
      learners: sorted(this.#learners),
      learnersNext: sorted(this.#learnersNext),
      autoLeave,
    };
    return { conf, renewed: this.#renewed };
  }
}

function sorted(ids: ReadonlySet<number>): number[] {
  return [...ids].sort((a, b) => a - b);
}

/**
 * Validates a configuration from a disk or a snapshot. Having no voters is valid: the replica is awaiting a
 * snapshot.
 * @returns a description of the problem, or undefined if the configuration is valid
 */
export function confProblem(conf: ConfState): string | undefined {
  for (const [name, ids] of Object.entries({
    voters: conf.voters,
    outgoing: conf.outgoing,
    learners: conf.learners,
    learnersNext: conf.learnersNext,
  })) {
    for (const [at, id] of ids.entries()) {
      if (!Number.isSafeInteger(id) || id <= 0) return `${name}: invalid replica id: ${id}`;
      if (at > 0 && (ids[at - 1] as number) >= id) return `${name}: not sorted ascending`;
    }
  }
  if (conf.learners.some((id) => conf.voters.includes(id) || conf.outgoing.includes(id))) {
    return "a voter is also a learner";
  }
  if (conf.learnersNext.some((id) => !conf.outgoing.includes(id) || conf.voters.includes(id))) {
    return "a member of learnersNext must be an outgoing voter only";
  }
  if (!isJoint(conf) && conf.autoLeave) return "autoLeave requires a joint configuration";
  if (isJoint(conf) && conf.voters.length === 0) return "joint without incoming voters";
  return undefined;
}

/** Whether two configurations are equal. Their id lists must be sorted, as `confProblem` requires. */
export function sameConf(a: ConfState, b: ConfState): boolean {
  return (
    a.autoLeave === b.autoLeave &&
    sameIds(a.voters, b.voters) &&
    sameIds(a.outgoing, b.outgoing) &&
    sameIds(a.learners, b.learners) &&
    sameIds(a.learnersNext, b.learnersNext)
  );
}

function sameIds(a: readonly number[], b: readonly number[]): boolean {
  return a.length === b.length && a.every((id, at) => id === b[at]);
}
