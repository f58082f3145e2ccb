import { assignedRevisions, describeOperation, type History } from "../history.ts";
import { type CheckOptions, checkRegister } from "../linearizability.ts";
import { Violation } from "../violation.ts";

/** Checks that each register's history is linearizable, which implies that no acknowledged write is lost. */
export function checkHistory(history: Pick<History, "registers" | "of">, options: CheckOptions): void {
  for (const register of history.registers) {
    const verdict = checkRegister(history.of(register), options);
    if (verdict.ok) continue;
    const lines = verdict.around.map((line) => `\n    ${line}`).join("");
    const what = verdict.undecided ? "undecided" : "not linearizable";
    throw new Violation(
      "linearizable history",
      `${JSON.stringify(register)}: ${what}: ${verdict.why}${lines}`,
    );
  }
}

/**
 * Checks that the revisions of a shard increase (R25): a write that starts after another has returned gets a
 * higher revision, even on a different key.
 */
export function checkRevisionOrder(history: History, shardOf: (key: string) => number | undefined): void {
  const highest = new Map<number, { revision: number; what: string }>();
  const ends = history.operations
    .flatMap((operation) => {
      const { response, returned } = operation;
      const revision = assignedRevisions(response).at(-1);
      return returned === undefined || revision === undefined
        ? []
        : [{ operation, revision, order: returned.order }];
    })
    .sort((a, b) => a.order - b.order);
  let at = 0;
  for (const operation of history.operations) {
    for (let end = ends[at]; end !== undefined && end.order < operation.called.order; end = ends[++at]) {
      const shard = shardOf(end.operation.key);
      if (shard === undefined || (highest.get(shard)?.revision ?? 0) >= end.revision) continue;
      highest.set(shard, { revision: end.revision, what: describeOperation(end.operation) });
    }
    const [first] = assignedRevisions(operation.response);
    const before = highest.get(shardOf(operation.key) ?? -1);
    if (first === undefined || before === undefined || first > before.revision) continue;
    const both = `\n    ${before.what}\n    ${describeOperation(operation)}`;
    throw new Violation(
      "revisions increase",
      `a later write to the same shard has a smaller revision:${both}`,
    );
  }
}
