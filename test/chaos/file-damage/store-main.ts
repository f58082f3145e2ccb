/**
 * The program of a `StoreProcess`. It responds to each request after it has completed.
 * @module
 */
import process from "node:process";
import { inspect } from "node:util";
import { invariant } from "#runtime";
import type { Engine } from "#storage";
import { historyOf, type Step } from "./history.ts";
import { createStore, examine, type Outcome, runStep } from "./store.ts";

export type StoreRequest =
  /** Step 0 creates the store. */
  | { readonly kind: "step"; readonly dir: string; readonly seed: number; readonly step: number }
  | { readonly kind: "close" }
  | { readonly kind: "examine"; readonly dir: string; readonly seed: number; readonly isReplaced: boolean };

export type StoreResponse = { readonly result: Outcome | "done" } | { readonly error: string };

let engine: Engine | undefined;
let last: { readonly seed: number; readonly history: readonly Step[] } | undefined;

async function serve(request: StoreRequest): Promise<Outcome | "done"> {
  if (request.kind === "close") {
    await engine?.close();
    engine = undefined;
    return "done";
  }
  const { dir, seed } = request;
  if (last?.seed !== seed) last = { seed, history: historyOf(seed) };
  if (request.kind === "examine") return await examine(dir, last.history, request.isReplaced);
  const step = last.history[request.step];
  invariant(step !== undefined, "the drill requests only the steps of a history");
  engine = await runStep(engine ?? (await createStore(dir)), dir, step);
  return "done";
}

process.on("message", (request: StoreRequest) => {
  serve(request).then(
    (result) => process.send?.({ result }),
    (error: unknown) => process.send?.({ error: inspect(error) }),
  );
});
process.on("disconnect", () => process.exit(0));
