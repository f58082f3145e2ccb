import { openApi } from "../../api/api.ts";
import { asDocument } from "../../api/documents.ts";
import { freshness, pathOf } from "../../api/keys.ts";
import { Pager } from "../../api/pager.ts";
import { json } from "../../args/flags.ts";
import type { Context, Run } from "../../command.ts";
import { exitCodes } from "../../exit-codes.ts";
import { type KeyProgress, showingProgress } from "../../output/key-progress.ts";
import { rangeOf } from "./scan.ts";

/** `kvorum count`: adds up the counts of all requests, and prints nothing unless all succeed. */
export const count: Run = async (context) => {
  const total = await showingProgress(context, countAll);
  context.io.out(`${context.values.get(json, false) ? JSON.stringify({ count: total }) : total}\n`);
  return exitCodes.ok;
};

async function countAll(context: Context, progress: KeyProgress): Promise<number> {
  progress.start("counted");
  const api = openApi(context);
  const pager = new Pager(context);
  const selection = { ...rangeOf(context), ...(await freshness(context, api)) };
  const path = pathOf(context, "count");
  let total = 0;
  let cursor: string | undefined;
  do {
    const query = { ...selection, cursor };
    const part = asDocument(
      await pager.page((defaultTimeoutMs) => api.json({ method: "GET", path, query, defaultTimeoutMs })),
    );
    total += Number(part["count"]);
    progress.advance(Number(part["count"]));
    cursor = typeof part["cursor"] === "string" ? part["cursor"] : undefined;
  } while (cursor !== undefined);
  return total;
}
