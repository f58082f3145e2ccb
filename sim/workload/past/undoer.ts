import { noBytes, prefixEnd } from "#proto";
import type { Procedure, UndoIntent, UndoOutcome } from "#router/routing";
import type { Undo } from "../../checker/past/undos.ts";
import { pickOne } from "../choices.ts";
import { keyOf } from "../router-calls.ts";
import { nameOf } from "../store/names.ts";
import type { StoreClient } from "../store/store-client.ts";
import { badAuthor, documents } from "./edits.ts";
import { isValidRejection, type PastContext } from "./past-reader.ts";

/** A page that fails more often than this ends the undo. */
const retriesMax = 2;

/** Undoes recent changes of the documents, page by page through changing routers, beside their editors. */
export function* runUndo(client: StoreClient, context: PastContext): Procedure<Undo> {
  const { random } = client;
  const { clock, plan, count } = client.context;
  const keyspace = pickOne(random, context.plan.keyspaces);
  const start = keyOf(documents);
  const agoMicros = pickOne(random, [1, 2, 4]) * 1000 * plan.burstEveryMs;
  const selection = {
    by: random.chance(0.7) ? badAuthor : undefined,
    sinceMicros: clock.wallMicros() - agoMicros,
    untilMicros: random.chance(0.3) ? clock.wallMicros() - random.below(agoMicros / 2) : undefined,
  };
  const action = `undo-${client.unique()}`;
  const undo = { ...selection, action, prefix: `${keyspace}:${documents}` };
  const range = { start, end: prefixEnd(start) ?? noBytes };
  const request = { ...selection, keyspace, range, isDryRun: false, attribution: { by: "operator", action } };
  // Small pages end within the versions of a key (R139).
  const budget = random.chance(0.6)
    ? { listings: 2 + random.below(3), versions: 3 + random.below(6) }
    : undefined;
  const results: [string, string][] = [];
  let { untilMicros } = selection;
  let rest: UndoIntent["rest"];
  for (let failures = 0; ;) {
    const intent = { ...request, rest, budget, timeoutMs: plan.timeoutMs };
    const page: UndoOutcome | undefined = yield* client.send<UndoOutcome>(
      action,
      ({ services }, done) => services.undo(intent, done),
      // `since` is inclusive, so the earliest one that an undo reports is 1 µs after the window's start.
      ({ earliestMicros: since, ...failure }) =>
        isValidRejection(
          client,
          context,
          keyspace,
          since ? { ...failure, earliestMicros: since - 1 } : failure,
        ),
    );
    if (page?.kind !== "undone") {
      // A repetition of a first page without `until` would select other changes.
      if (untilMicros === undefined || page?.code === "compacted" || ++failures > retriesMax)
        return { ...undo, untilMicros: untilMicros ?? Number.POSITIVE_INFINITY };
      continue;
    }
    ({ untilMicros, rest } = page);
    for (const { key, result } of page.keys) {
      results.push([nameOf(keyspace, key), result]);
      count(`keys that an undo reported as ${result}`);
    }
    if (rest === undefined)
      return { ...undo, untilMicros, end: { results, changes: context.ledger.changeCount } };
  }
}
