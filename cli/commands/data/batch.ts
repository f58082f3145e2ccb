import { parseSavedJson, TextError } from "#runtime";
import { decodeText } from "#runtime/text";
import { newAction } from "../../api/action.ts";
import { openApi } from "../../api/api.ts";
import { asDocument, type Document, documentsOf, print } from "../../api/documents.ts";
import { pathOf } from "../../api/keys.ts";
import { file, idempotencyId, json } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { exitCodeOf, exitCodes } from "../../exit-codes.ts";
import { resultText } from "../../output/values.ts";
import { openInput, readAll } from "./input.ts";

/** `kvorum batch`: prints each operation's result or error in order, and exits with the most severe code. */
export const batch: Run = async (context) => {
  const results = documentsOf((await send(context, "batch"))["results"]);
  const asJson = context.values.get(json, false);
  for (const result of results) context.io.out(`${asJson ? JSON.stringify(result) : resultText(result)}\n`);
  return Math.max(exitCodes.ok, ...results.map(codeOf));
};

/** `kvorum txn` */
export const txn: Run = async (context) => {
  const response = await send(context, "txn");
  const succeeded = response["succeeded"] === true;
  print(context, response, () =>
    [succeeded ? "succeeded" : "did not succeed", ...documentsOf(response["results"]).map(resultText)]
      .map((line) => `${line}\n`)
      .join(""),
  );
  return succeeded ? exitCodes.ok : exitCodes.condition;
};

async function send(context: Context, resource: string): Promise<Document> {
  const body = await readDocument(context);
  const headers = { "content-type": "application/json", "kvorum-action": newAction(resource) };
  const idempotencyKey = context.values.get(idempotencyId);
  const path = pathOf(context, resource);
  return asDocument(
    await openApi(context).json({ method: "POST", path, headers, body, once: true, idempotencyKey }),
  );
}

/**
 * Reads the JSON document as UTF-8.
 * @throws UsageError for a syntax error, before anything is sent
 */
async function readDocument(context: Context): Promise<Uint8Array> {
  const input = openInput(context, context.values.get(file));
  try {
    const text = decodeText(input.name, await readAll(input));
    parseSavedJson(input.name, text);
    return Buffer.from(text);
  } catch (error) {
    throw error instanceof TextError ? new UsageError(error.message) : error;
  }
}

/** A higher exit code is more severe. */
function codeOf({ error }: Document): number {
  return error === undefined ? exitCodes.ok : exitCodeOf(asDocument(error), false);
}
