import { hexOf, type PartAddress, type Verdict } from "#proto";
import { Violation } from "../violation.ts";

/**
 * Checks two-phase commits as the shards apply them: a transaction commits only while all its parts are
 * locked (R44, R47), and each part is prepared once (R49) and finishes once, as decided (R48, R50).
 */
export class AtomicCommit {
  /** How often each path of the protocol was taken. */
  readonly counts: Record<string, number> = {};
  readonly #parts = new Map<string, "locked" | Verdict>();
  readonly #commits = new Map<string, Verdict>();

  /** Called for each prepare after which its shard holds the part. */
  prepared(txnId: string, part: PartAddress): void {
    const name = nameOf(txnId, part);
    if (this.#parts.has(name) && this.#parts.get(name) !== "locked")
      fail(`${name} was prepared again after its finish`);
    this.#parts.set(name, "locked");
  }

  committed(txnId: string, verdict: Verdict, parts: readonly PartAddress[]): void {
    if (this.#commits.has(txnId)) return;
    this.#commits.set(txnId, verdict);
    for (const name of parts.map((part) => nameOf(txnId, part))) {
      const state = this.#parts.get(name) ?? "none";
      if (state !== "locked") fail(`${name} is not locked at the commit: its state is ${state}`);
    }
  }

  finished(txnId: string, part: PartAddress, verdict: Verdict, by: "router" | "leader"): void {
    const name = nameOf(txnId, part);
    if (this.#parts.get(name) !== "locked") return;
    this.#parts.set(name, verdict);
    const decided = this.#commits.get(txnId) ?? "abort";
    if (verdict !== decided)
      fail(`the ${by} finished ${name} with ${verdict}, but the decision is ${decided}`);
    this.count(`parts ${verdict === "abort" ? "aborted" : "committed"} by their ${by}`);
  }

  count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }
}

function nameOf(txnId: string, { keyspace, key }: PartAddress): string {
  return `part ${keyspace}/${hexOf(key)} of transaction ${txnId}`;
}

function fail(what: string): never {
  throw new Violation("atomic commit", what);
}
