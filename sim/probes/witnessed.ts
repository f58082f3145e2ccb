import type { NodeId } from "#proto";

/** The sync points of peers that each disk has durably recorded. */
export class Witnessed {
  readonly #sequences = new Map<string, number>();

  set(disk: string, peer: NodeId, sequence: number): void {
    this.#sequences.set(`${disk} ${peer}`, sequence);
  }

  /** @returns 0 if the disk has recorded none */
  get(disk: string, peer: NodeId): number {
    return this.#sequences.get(`${disk} ${peer}`) ?? 0;
  }
}
