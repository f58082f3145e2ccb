import type { TxnCompare, TxnOp } from "#proto";
import {
  executeSteps,
  type Failure,
  outcomeOfStep,
  type Router,
  type StepOutcome,
  type StepsRequest,
  stepFailureTexts,
  type TxnOutcome,
} from "#router/routing";
import { createKeyspace } from "../keyspaces.ts";

/** The default of Redis. */
export const databasesCount = 16;
/** Timeout of one shard request, including retries. Equals the default of the HTTP API. */
export const timeoutMs = 5_000;
/** Timeout for creating a keyspace, which accepts requests only once its shards have their replicas. */
const createTimeoutMs = 30_000;

export type DatabaseRouter = Pick<Router, "read" | "execute" | "scan" | "deleteRange" | "admin">;

export function keyspaceOf(database: number): string {
  return database === 0 ? "default" : `redis-${database}`;
}

/** Maps databases to keyspaces. Database 0 is `default`; the others are created by their first write. */
export class Databases {
  readonly #router: DatabaseRouter;
  /** The keyspaces being created, with the callbacks that wait for each. */
  readonly #creating = new Map<string, ((failure: Failure | undefined) => void)[]>();

  constructor(router: DatabaseRouter) {
    this.#router = router;
  }

  /** Executes steps on one key independently of each other. @param done - called once per step */
  perform(
    database: number,
    request: Omit<StepsRequest, "keyspace" | "timeoutMs">,
    done: (outcome: StepOutcome, index: number) => void,
  ): void {
    const keyspace = keyspaceOf(database);
    const { steps } = request;
    const isRead = steps.every(({ kind }) => kind === "get");
    let isCreating = false;
    executeSteps(this.#router, { ...request, keyspace, timeoutMs }, (outcome, index) => {
      if (!isMissing(outcome)) return done(outcome, index);
      if (isRead) return done(absent, index);
      // All steps fail together, so create the keyspace and retry only once.
      if (isCreating) return;
      isCreating = true;
      this.#create(keyspace, (failure) => {
        if (failure === undefined) executeSteps(this.#router, { ...request, keyspace, timeoutMs }, done);
        else for (const place of steps.keys()) done(failure, place);
      });
    });
  }

  /**
   * Executes steps as one transaction if all guards hold. A step that fails does not prevent the others.
   * @param done - receives the outcome of each step, or undefined if a guard failed
   */
  transact(
    database: number,
    guards: readonly TxnCompare[],
    steps: readonly TxnOp[],
    done: (outcomes: readonly StepOutcome[] | Failure | undefined) => void,
  ): void {
    const keyspace = keyspaceOf(database);
    const program = { guards, steps, otherwise: [], isLenient: true } as const;
    const intent = { keyspace, timeoutMs, program };
    const finish = (outcome: TxnOutcome): void => {
      if (outcome.kind === "failed") return done(outcome);
      const { answer, attempts } = outcome;
      if (answer.kind === "series") return done(steps.map((_, index) => outcomeOfStep(outcome, index)));
      if (answer.kind === "done") return done(undefined);
      const { reason: code } = answer;
      done({ kind: "failed", code, detail: stepFailureTexts[code], outcome: "not_applied", attempts });
    };
    this.#router.execute(intent, (outcome) => {
      if (!isMissing(outcome)) return finish(outcome);
      this.#create(keyspace, (failure) => {
        if (failure === undefined) this.#router.execute(intent, finish);
        else done(failure);
      });
    });
  }

  #create(keyspace: string, done: (failure: Failure | undefined) => void): void {
    const waiting = this.#creating.get(keyspace);
    if (waiting !== undefined) {
      waiting.push(done);
      return;
    }
    this.#creating.set(keyspace, [done]);
    createKeyspace(this.#router, { name: keyspace }, createTimeoutMs, (rejection) => {
      const failure: Failure | undefined = rejection && {
        ...{ kind: "failed", code: rejection.code, detail: rejection.detail },
        ...{ outcome: "not_applied", attempts: 0 },
      };
      const all = this.#creating.get(keyspace) ?? [];
      this.#creating.delete(keyspace);
      for (const notify of all) notify(failure);
    });
  }
}

const absent: StepOutcome = { kind: "absent", attempts: 0 };

export function isMissing(outcome: { readonly kind: string; readonly code?: string }): boolean {
  return outcome.kind === "failed" && outcome.code === "no_such_keyspace";
}
