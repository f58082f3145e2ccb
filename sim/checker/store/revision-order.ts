import { entryOf } from "../entry-of.ts";
import { appliedOps, type StoreOperation } from "./history.ts";

interface Access {
  readonly position: number;
  readonly revision: number;
  readonly isWrite: boolean;
}

/**
 * What revisions say about the serial order. The revisions of one key increase (R25), so a write follows
 * every operation that wrote or saw a lower revision of its key. Revisions of different keys say nothing,
 * because each shard draws them when it finishes its part (R52).
 */
export class RevisionOrder {
  /** For each operation, the positions of the operations that must precede it. */
  readonly predecessors: readonly (readonly number[])[];
  readonly #assigned = new Set<string>();

  constructor(operations: readonly StoreOperation[]) {
    const predecessors = operations.map((): number[] => []);
    for (const accesses of this.#accessesByKey(operations)) {
      accesses.sort((a, b) => a.revision - b.revision || Number(b.isWrite) - Number(a.isWrite));
      let sinceWrite: number[] = [];
      for (const { position, isWrite } of accesses) {
        if (isWrite) {
          predecessors[position]?.push(...sinceWrite.filter((other) => other !== position));
          sinceWrite = [];
        }
        sinceWrite.push(position);
      }
    }
    this.predecessors = predecessors;
  }

  /** Whether a write of known outcome has this revision of the key. */
  readonly isAssigned = (key: string, revision: number): boolean => this.#assigned.has(`${revision} ${key}`);

  #accessesByKey(operations: readonly StoreOperation[]): Iterable<Access[]> {
    const byKey = new Map<string, Access[]>();
    for (const [position, operation] of operations.entries()) {
      const { call, outcome } = operation;
      const add = (key: string, revision: number, isWrite: boolean): void => {
        entryOf(byKey, key, () => []).push({ position, revision, isWrite });
        if (isWrite) this.#assigned.add(`${revision} ${key}`);
      };
      for (const condition of outcome?.kind === "applied" && outcome.held ? call.if : []) {
        if (condition.kind === "revision" && condition.revision > 0)
          add(condition.key, condition.revision, false);
      }
      for (const { op, result } of appliedOps(operation)) {
        if (result?.kind === "found") add(op.key, result.revision, false);
        if (result?.kind === "put" || result?.kind === "counted") add(op.key, result.revision, true);
        if (result?.kind === "deleted" && result.deleted) add(op.key, result.revision, true);
      }
    }
    return byKey.values();
  }
}
