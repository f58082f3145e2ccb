import type { GroupId } from "#proto";
import type { Group } from "./group.ts";

/** The replicas that are open on this node, one a group at most. */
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

  /** Members of a group came or went: whom this node beats with is to be looked up again. */
  noteMembersChanged(): void {
    this.#membersChanged = true;
  }

  get membersChanged(): boolean {
    return this.#membersChanged;
  }

  /** They are being looked up now. */
  noteMembersRead(): void {
    this.#membersChanged = false;
  }
}
