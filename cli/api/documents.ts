import type { ApiType, SchemaName } from "#proto";
import { asDocument } from "#proto/responses";
import { json } from "../args/flags.ts";
import type { Context } from "../command.ts";
import { CommandError, exitCodes } from "../exit-codes.ts";
import { type Column, facts, table } from "../output/table.ts";
import { type Api, openApi } from "./api.ts";
import type { Query } from "./request.ts";

export { asDocument, type Document, documentsOf } from "#proto/responses";

/** Fetches one document for which the client has no method. */
export async function fetchOne<Name extends SchemaName>(
  context: Context,
  path: string,
  query: Readonly<Record<string, string>> = {},
): Promise<ApiType<Name>> {
  return asDocument(await openApi(context).json({ method: "GET", path, query })) as ApiType<Name>;
}

/** The items of each page of a list or a scan. */
export async function* pagesOf<Item>(api: Api, path: string, query: Query): AsyncIterable<readonly Item[]> {
  let cursor: string | undefined;
  do {
    const more = cursor === undefined ? query : { ...query, cursor };
    const page = asDocument(await api.json({ method: "GET", path, query: more }));
    if (!Array.isArray(page["items"]))
      throw new CommandError(exitCodes.failed, `${path}: the response has no list of items`);
    yield page["items"];
    cursor = typeof page["cursor"] === "string" && page["cursor"] !== "" ? page["cursor"] : undefined;
  } while (cursor !== undefined);
}

/** Fetches all pages of a list. */
export async function fetchAll<Name extends SchemaName>(
  api: Api,
  path: string,
  query: Query = {},
): Promise<readonly ApiType<Name>[]> {
  const items: ApiType<Name>[] = [];
  for await (const page of pagesOf<ApiType<Name>>(api, path, query)) items.push(...page);
  return items;
}

/** Prints a document: as JSON with `--json`, otherwise as `toText` formats it. */
export function print(context: Context, document: object, toText: () => string): number {
  context.io.out(context.values.get(json, false) ? `${JSON.stringify(document)}\n` : toText());
  return exitCodes.ok;
}

/** Prints all fields of a document. */
export function printFields(context: Context, document: object): number {
  return print(context, document, () => facts(Object.entries(document)));
}

/** Prints a list: as NDJSON with `--json`, otherwise as a table. */
export function printList<Row extends object>(
  context: Context,
  columns: readonly Column<Row>[],
  items: readonly Row[],
): number {
  const asJson = context.values.get(json, false);
  const rows = (): string => items.map((item) => `${JSON.stringify(item)}\n`).join("");
  context.io.out(asJson ? rows() : table(columns, items));
  return exitCodes.ok;
}
