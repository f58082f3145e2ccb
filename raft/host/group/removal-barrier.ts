import type { ConfState, Core } from "#raft/core";
import type { Answers } from "../io/callbacks.ts";

/**
 * R10: when members leave, they are needed until those who stay know so for good. What a group has committed is
 * known to each replica by a row that is written unsynced (R38): if all lose power, they are back in the joint
 * configuration, and need a majority of its outgoing half too. An entry that is appended after the change was
 * applied brings the knowledge along, since the log store writes down a commit index that passes a membership
 * change: once that entry is committed, a majority of the new configuration has both on disk, and whoever left
 * may be removed from its node.
 */
export class Settling {
  readonly #core: Core;
  readonly #answers: Answers;
  /** The first entry that is appended after the change was applied; undefined where nothing has to settle. */
  #index: number | undefined;
  /** To those who asked for the change. */
  #kept: (() => void)[] = [];

  constructor(core: Core, answers: Answers) {
    this.#core = core;
    this.#answers = answers;
  }

  get pending(): boolean {
    return this.#index !== undefined;
  }

  /** A change was applied: `before` is the configuration it ended. @returns whether it has to settle */
  begin(before: ConfState): boolean {
    const { conf, role, lastIndex } = this.#core;
    if (role !== "leader") return false;
    const stay = new Set([...conf.voters, ...conf.outgoing]);
    if ([...before.voters, ...before.outgoing].every((replica) => stay.has(replica))) return false;
    this.#index = lastIndex + 1;
    return true;
  }

  /** Keeps an answer until what is pending has settled. */
  add(answer: () => void): void {
    this.#kept.push(answer);
  }

  /** Once a turn, behind all else that is proposed: an entry of users does as well as an empty one. */
  step(): void {
    if (this.#index === undefined) return;
    const core = this.#core;
    if (core.role !== "leader" || core.commit >= this.#index) this.end();
    else if (core.lastIndex < this.#index) {
      // Refused while leadership is being transferred, say: asked again in the next turn.
      core.step({ kind: "propose", data: [new Uint8Array(0)] });
    }
  }

  /** It has settled, or is another's to settle: those who wait are answered. */
  end(): void {
    this.#index = undefined;
    const kept = this.#kept;
    this.#kept = [];
    for (const answer of kept) this.#answers.add(answer);
  }
}
