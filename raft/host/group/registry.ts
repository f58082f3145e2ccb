import type { GroupId } from "#proto";
import type { Group } from "./group.ts";

/** The open replicas of this node, at most one per group. */
export class Registry {
  readonly #groups: Map<GroupId, Group> = new Map();
  #membersChanged = true;

  get size(): number {
    return this.#groups.size;
  }

  get(group: GroupId): Group | undefined {
    return this.#groups.get(group);
  }

  has(group: GroupId): boolean {
    return this.#groups.has(group);
  }

  ids(): GroupId[] {
    return [...this.#groups.keys()];
  }

  all(): IterableIterator<Group> {
    return this.#groups.values();
  }

  add(group: Group): void {
    this.#groups.set(group.group, group);
    this.#membersChanged = true;
  }

  remove(group: Group): void {
    this.#groups.delete(group.group);
    this.#membersChanged = true;
  }

  clear(): void {
    this.#groups.clear();
  }

  /** Records a membership change, after which the node's heartbeat peers must be recomputed. */
  noteMembersChanged(): void {
    this.#membersChanged = true;
  }

  get membersChanged(): boolean {
    return this.#membersChanged;
  }

  /** Clears `membersChanged`. */
  noteMembersRead(): void {
    this.#membersChanged = false;
  }
}
