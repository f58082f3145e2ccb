import { consulKeyspace as keyspace, type Program, type StepResult } from "#proto";
import { authorise, authoriseRange, Problem } from "#router/http";
import type { FormRequest } from "../service.ts";
import { type Entry, entryOf } from "./entry.ts";
import { prefixSelection, reserve, sizeOf, stateOf } from "./state.ts";
import { Draft, type Operation, type Refusal, type Result } from "./txn-builder.ts";

export type Outcome =
  | { readonly kind: "done"; readonly results: readonly Result[] }
  | { readonly kind: "refused"; readonly refusals: readonly Refusal[] };

/**
 * Does all of them or none. What they name is read and decided upon, and the shard does it if that is still so; if not, it
 * begins anew: then somebody else got something done. A tree is the keys that are in it when it is read.
 * @throws Problem
 */
export async function transact(request: FormRequest, operations: readonly Operation[]): Promise<Outcome> {
  for (const operation of operations) check(request, operation);
  for (;;) {
    const draft = new Draft(await entriesFor(request, operations));
    for (const [at, operation] of operations.entries()) draft.add(operation, at);
    if (draft.refusals.length > 0) return { kind: "refused", refusals: draft.refusals };
    const program = draft.program();
    request.check(keyspace, ...program.steps);
    const { succeeded, results } = await commit(request, program);
    if (succeeded) return { kind: "done", results: draft.results(results) };
    if (request.calls.leftMs <= 1)
      throw new Problem(
        "unavailable",
        "concurrent writes conflicted with the transaction until it timed out",
        { outcome: "not_applied" },
      );
  }
}

/**
 * Runs the program. One that writes nothing is validated by reads where possible, because every log entry raises the index
 * of prefix queries. A revision never returns, so keys that are still at theirs all had them at one moment; an absent key
 * gives no such proof.
 */
async function commit({ calls }: FormRequest, program: Program): Promise<Committed> {
  const { guards, steps } = program;
  if (steps.length > 0 || guards.some((guard) => guard.kind !== "revision" || guard.revision === 0))
    return await calls.run({ keyspace, program });
  if (guards.length <= 1) return { succeeded: true, results: [] };
  const holding = await Promise.all(
    guards.map(async (guard) => {
      const read = await calls.read({ keyspace, key: guard.key, consistency: "linearizable" });
      return read.kind === "found" && guard.kind === "revision" && read.stored.revision === guard.revision;
    }),
  );
  return { succeeded: holding.every(Boolean), results: [] };
}

interface Committed {
  readonly succeeded: boolean;
  readonly results: readonly StepResult[];
}

const reading: readonly Operation["verb"][] = [
  "get",
  "get-or-empty",
  "get-tree",
  "check-index",
  "check-not-exists",
];

/** @throws Problem */
function check(request: FormRequest, { verb, key }: Operation): void {
  const grant = request.grantIn(keyspace);
  const level = reading.includes(verb) ? "read" : "write";
  if (isOfTree(verb)) authoriseRange(grant, level, prefixSelection(key).range);
  else authorise(grant, level, key);
}

function isOfTree(verb: Operation["verb"]): boolean {
  return verb === "get-tree" || verb === "delete-tree";
}

async function entriesFor(request: FormRequest, operations: readonly Operation[]): Promise<readonly Entry[]> {
  const found = await Promise.all(
    operations.map(async ({ verb, key }) => {
      if (isOfTree(verb)) return (await stateOf(request, prefixSelection(key))).items;
      const outcome = await request.calls.read({ keyspace, key, consistency: "linearizable" });
      if (outcome.kind !== "found") return [];
      const item = { key, stored: outcome.stored };
      if (verb === "get" || verb === "get-or-empty") reserve(request, sizeOf(item));
      return [item];
    }),
  );
  return found.flat().map(({ key, stored }) => entryOf(key, stored));
}
