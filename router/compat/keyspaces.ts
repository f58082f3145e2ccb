import { type Backend, Problem, problemOf } from "#router/http";
import { type AdminOutcome, auditTarget, serverActor } from "#router/routing";

/** Parameters of `keyspaces.create`. Omitted fields take the values used at bootstrap. */
export interface NewKeyspace {
  readonly name: string;
  readonly partition?: "hash" | "range";
  readonly shards?: number;
}

interface KeyspaceCreator {
  readonly router: Pick<Backend["router"], "admin">;
  readonly services: Pick<Backend["services"], "audit">;
}

/**
 * Creates a keyspace unless it exists.
 * @param done - called once its shards accept requests, or with the failure
 */
export function createKeyspace(
  { router, services }: KeyspaceCreator,
  { ...parameters }: NewKeyspace,
  timeoutMs: number,
  done: (failure?: Exclude<AdminOutcome, { kind: "ok" }>) => void,
): void {
  const target = auditTarget(Object.entries(parameters));
  const audit = services.audit.ifApplied({
    ...serverActor,
    type: "admin",
    operation: "createKeyspace",
    target,
  });
  router.admin({ operation: "keyspaces.create", parameters, audit }, timeoutMs, (outcome) => {
    // A conflict means that the keyspace exists: another node may have created it concurrently.
    if (outcome.kind === "ok" || outcome.code === "conflict") done();
    else done(outcome);
  });
}

/**
 * `createKeyspace` as a promise.
 * @throws Problem
 */
export async function ensureKeyspace(
  backend: KeyspaceCreator,
  keyspace: NewKeyspace,
  timeoutMs: number,
): Promise<void> {
  await new Promise<void>((resolve, reject) => {
    createKeyspace(backend, keyspace, timeoutMs, (failure) => {
      if (failure === undefined) resolve();
      else reject(problemOf({ ...failure, kind: "failed", attempts: 0 }, ""));
    });
  });
}

export function isMissingKeyspace(error: unknown): boolean {
  return error instanceof Problem && error.code === "no_such_keyspace";
}
