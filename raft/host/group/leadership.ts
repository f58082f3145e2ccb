import type { BootId, ReplicaId } from "#proto";
import type { Core, Role } from "#raft/core";

/** The role, term and leader of a group as last observed by a turn. Used to detect leadership changes. */
export class Leadership {
  #role: Role = "follower";
  #term = 0;
  #leader: ReplicaId = 0;
  #leaderBoot: BootId | undefined;
  #leaderlessSinceMs: number | undefined;

  constructor(nowMs: number) {
    this.#leaderlessSinceMs = nowMs;
  }

  /** Monotonic time in ms since which no leader is known; undefined while there is one. */
  get leaderlessSinceMs(): number | undefined {
    return this.#leaderlessSinceMs;
  }

  /** The boot id of the process that sent the current leader's latest message. */
  get leaderBoot(): BootId | undefined {
    return this.#leaderBoot;
  }

  noteLeaderBoot(boot: BootId): void {
    this.#leaderBoot = boot;
  }

  hasChanged({ role, term, leader }: Pick<Core, "role" | "term" | "leader">): boolean {
    return role !== this.#role || term !== this.#term || leader !== this.#leader;
  }

  /** @returns whether this replica has won an election since the previous call */
  update({ role, term, leader }: Pick<Core, "role" | "term" | "leader">, nowMs: number): boolean {
    const won = role === "leader" && this.#role !== "leader";
    this.#role = role;
    this.#term = term;
    this.#leader = leader;
    if (leader === 0) this.#leaderlessSinceMs ??= nowMs;
    else this.#leaderlessSinceMs = undefined;
    return won;
  }
}
