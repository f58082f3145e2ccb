import type { Procedure } from "#router/routing";
import type { KeyResponse } from "../../checker/history.ts";
import type { Verdict } from "../../checker/linearizability.ts";
import {
  appliedOps,
  describeStoreOperation,
  type StoreCall,
  type StoreOperation,
  unconditional,
} from "../../checker/store/history.ts";
import { checkSerializable } from "../../checker/store/serializability.ts";
import type { StoreClient } from "./store-client.ts";

/** An application with keys of its own. Its history is checked separately from the others'. */
export abstract class Scenario {
  abstract readonly name: string;
  /** Every key that the application can create. */
  abstract readonly keys: readonly string[];
  readonly operations: StoreOperation[] = [];

  /** Performs one random action of the application. */
  abstract act(client: StoreClient): Procedure;

  /** Returns a transaction that reads all keys. */
  readAll(): StoreCall {
    return unconditional(...this.keys.map((key) => ({ kind: "get" as const, key })));
  }

  check(clockErrorMs: number): Verdict {
    for (const operation of this.operations) {
      const reads = appliedOps(operation).filter(({ op }) => op.kind === "get");
      const state = new Map(reads.map(({ op, result }) => [op.key, valueIn(result)]));
      const why =
        state.size < this.keys.length ? undefined : this.flaw(this.keys.map((key) => state.get(key)));
      if (why !== undefined)
        return { ok: false, undecided: false, why, around: [describeStoreOperation(operation)] };
    }
    return checkSerializable(this.operations, { clockErrorMs });
  }

  /** Like `flaw`, for the state at a commit time, which respects dependencies but not real time (R75). */
  flawAtTime(values: readonly (string | undefined)[]): string | undefined {
    return this.flaw(values);
  }

  /**
   * Tests the application's invariant on a state that a transaction or a snapshot has read.
   * @param _values - in the order of `keys`
   * @returns how the state violates it
   */
  protected flaw(_values: readonly (string | undefined)[]): string | undefined {
    return undefined;
  }
}

export function valueIn(result: KeyResponse | undefined): string | undefined {
  return result?.kind === "found" ? result.value : undefined;
}

export function revisionIn(result: KeyResponse | undefined): number {
  return result?.kind === "found" ? result.revision : 0;
}
