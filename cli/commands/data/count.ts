import { openApi } from "../../api/api.ts";
import { asDocument } from "../../api/documents.ts";
import { freshness, pathOf } from "../../api/keys.ts";
import { RequestError } from "../../api/request.ts";
import { json } from "../../args/flags.ts";
import type { Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { rangeOf } from "./scan.ts";

/** `kvorum count`: adds up the counts of all requests, and prints nothing unless all succeed. */
export const count: Run = async (context) => {
  const api = openApi(context);
  const selection = { ...rangeOf(context), ...(await freshness(context, api)) };
  const path = pathOf(context, "count");
  let total = 0;
  let cursor: string | undefined;
  do {
    const query = { ...selection, cursor };
    const part = asDocument(await api.json({ method: "GET", path, query }).catch(explain));
    total += Number(part["count"]);
    cursor = typeof part["cursor"] === "string" ? part["cursor"] : undefined;
  } while (cursor !== undefined);
  context.io.out(`${context.values.get(json, false) ? JSON.stringify({ count: total }) : total}\n`);
  return exitCodes.ok;
};

function explain(error: unknown): never {
  if (!(error instanceof RequestError) || error.problem.code !== "no_such_route") throw error;
  throw new CommandError(
    exitCodes.failed,
    "this server cannot count; upgrade it, or use kvorum scan --keys-only",
  );
}
