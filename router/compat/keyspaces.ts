import { type Behind, Problem, problemOf } from "#router/http";
import type { AdminOutcome } from "#router/routing";
import type { FormRequest } from "./service.ts";

/** As placement takes it: what is left out is as at the bootstrap. */
export interface NewKeyspace {
  readonly name: string;
  readonly partition?: "hash" | "range";
  readonly shards?: number;
}

/**
 * Makes a keyspace unless it is there.
 * @param done - called once its shards take requests, or with why they do not
 */
export function createKeyspace(
  router: Pick<Behind["router"], "admin">,
  { ...parameters }: NewKeyspace,
  timeoutMs: number,
  done: (failure?: Exclude<AdminOutcome, { kind: "ok" }>) => void,
): void {
  router.admin({ operation: "keyspaces.create", parameters }, timeoutMs, (outcome) => {
    // Another node may have been asked, too.
    if (outcome.kind === "ok" || outcome.code === "conflict") done();
    else done(outcome);
  });
}

/** The same, as a promise. @throws Problem */
export async function makeKeyspace(
  router: Behind["router"],
  keyspace: NewKeyspace,
  timeoutMs: number,
): Promise<void> {
  await new Promise<void>((resolve, reject) => {
    createKeyspace(router, keyspace, timeoutMs, (failure) => {
      if (failure === undefined) resolve();
      else reject(problemOf({ ...failure, kind: "failed", attempts: 0 }, ""));
    });
  });
}

export function isMissingKeyspace(error: unknown): boolean {
  return error instanceof Problem && error.code === "no_such_keyspace";
}

/** Writes into a keyspace that is made by the first write. @throws Problem */
export async function writeWhereMissing<Result>(
  { behind, calls }: FormRequest,
  keyspace: NewKeyspace,
  write: () => Promise<Result>,
): Promise<Result> {
  try {
    return await write();
  } catch (error) {
    if (!isMissingKeyspace(error)) throw error;
    await makeKeyspace(behind.router, keyspace, calls.leftMs);
    return await write();
  }
}
