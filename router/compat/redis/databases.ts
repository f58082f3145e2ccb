import type { Guard, Step } from "#proto";
import {
  executeSteps,
  type Failure,
  outcomeOfStep,
  type ProgramOutcome,
  type Router,
  type StepOutcome,
  type StepsRequest,
  stepFailureTexts,
} from "#router/routing";
import { createKeyspace } from "../keyspaces.ts";

/** As Redis has by default. */
export const databasesCount = 16;
/** For one request to a shard, retries included, ms: as the HTTP API has by default. */
export const timeoutMs = 5_000;
/** A keyspace takes requests once its shards have their replicas, ms. */
const makeTimeoutMs = 30_000;

export type DatabaseRouter = Pick<Router, "read" | "execute" | "scan" | "deleteRange" | "admin">;

export function keyspaceOf(database: number): string {
  return database === 0 ? "default" : `redis-${database}`;
}

/** Databases are keyspaces: 0 is the default one, others are made by the first write to them. */
export class Databases {
  readonly #router: DatabaseRouter;
  /** Keyspaces being made, and who waits for them. */
  readonly #making = new Map<string, ((failure: Failure | undefined) => void)[]>();

  constructor(router: DatabaseRouter) {
    this.#router = router;
  }

  /** Has steps on one key done, each on its own. @param done - called for each */
  perform(
    database: number,
    request: Omit<StepsRequest, "keyspace" | "timeoutMs">,
    done: (outcome: StepOutcome, index: number) => void,
  ): void {
    const keyspace = keyspaceOf(database);
    const { steps } = request;
    const isRead = steps.every(({ kind }) => kind === "get");
    let isMade = false;
    executeSteps(this.#router, { ...request, keyspace, timeoutMs }, (outcome, index) => {
      if (!isMissing(outcome)) return done(outcome, index);
      if (isRead) return done(absent, index);
      // They have failed as one.
      if (isMade) return;
      isMade = true;
      this.#make(keyspace, (failure) => {
        if (failure === undefined) executeSteps(this.#router, { ...request, keyspace, timeoutMs }, done);
        else for (const place of steps.keys()) done(failure, place);
      });
    });
  }

  /**
   * Has steps done as one change, where all guards hold; one that cannot be done keeps no other from it.
   * @param done - told the outcome of each; undefined: a guard did not hold
   */
  transact(
    database: number,
    guards: readonly Guard[],
    steps: readonly Step[],
    done: (outcomes: readonly StepOutcome[] | Failure | undefined) => void,
  ): void {
    const keyspace = keyspaceOf(database);
    const program = { guards, steps, otherwise: [], isLenient: true } as const;
    const intent = { keyspace, timeoutMs, program };
    const finish = (outcome: ProgramOutcome): void => {
      if (outcome.kind === "failed") return done(outcome);
      const { answer, attempts } = outcome;
      if (answer.kind === "series") return done(steps.map((_, index) => outcomeOfStep(outcome, index)));
      if (answer.kind === "done") return done(undefined);
      const { reason: code } = answer;
      done({ kind: "failed", code, detail: stepFailureTexts[code], outcome: "not_applied", attempts });
    };
    this.#router.execute(intent, (outcome) => {
      if (!isMissing(outcome)) return finish(outcome);
      this.#make(keyspace, (failure) => {
        if (failure === undefined) this.#router.execute(intent, finish);
        else done(failure);
      });
    });
  }

  #make(keyspace: string, made: (failure: Failure | undefined) => void): void {
    const waiting = this.#making.get(keyspace);
    if (waiting !== undefined) {
      waiting.push(made);
      return;
    }
    this.#making.set(keyspace, [made]);
    createKeyspace(this.#router, { name: keyspace }, makeTimeoutMs, (refused) => {
      const failure: Failure | undefined = refused && {
        ...{ kind: "failed", code: refused.code, detail: refused.detail },
        ...{ outcome: "not_applied", attempts: 0 },
      };
      const all = this.#making.get(keyspace) ?? [];
      this.#making.delete(keyspace);
      for (const told of all) told(failure);
    });
  }
}

const absent: StepOutcome = { kind: "absent", attempts: 0 };

export function isMissing(outcome: { readonly kind: string; readonly code?: string }): boolean {
  return outcome.kind === "failed" && outcome.code === "no_such_keyspace";
}
