import type { BootId, ReplicaId } from "#proto";
import type { Core, Role } from "#raft/core";

/** Who led a group when a turn last looked, and from where this replica hears its leader. */
export class Leadership {
  #role: Role = "follower";
  #term = 0;
  #leader: ReplicaId = 0;
  #leaderBoot: BootId | undefined;
  #leaderlessSinceMs: number | undefined;

  constructor(nowMs: number) {
    this.#leaderlessSinceMs = nowMs;
  }

  /** Since when no leader is known, monotonic ms; undefined while one is. */
  get leaderlessSinceMs(): number | undefined {
    return this.#leaderlessSinceMs;
  }

  /** The boot of the process the present leader was last heard from. */
  get leaderBoot(): BootId | undefined {
    return this.#leaderBoot;
  }

  heardLeader(boot: BootId): void {
    this.#leaderBoot = boot;
  }

  differs({ role, term, leader }: Pick<Core, "role" | "term" | "leader">): boolean {
    return role !== this.#role || term !== this.#term || leader !== this.#leader;
  }

  /** @returns whether this replica has won an election since */
  note({ role, term, leader }: Pick<Core, "role" | "term" | "leader">, nowMs: number): boolean {
    const won = role === "leader" && this.#role !== "leader";
    this.#role = role;
    this.#term = term;
    this.#leader = leader;
    if (leader === 0) this.#leaderlessSinceMs ??= nowMs;
    else this.#leaderlessSinceMs = undefined;
    return won;
  }
}
