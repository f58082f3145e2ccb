/** Applies `--prefix` and `--content-type` to the rows of any source, and checks their JSON. @module */
import { isUtf8 } from "node:buffer";
import { byteLength, jsonBytesOf, type Row } from "#backup";
import { isJson, isJsonType } from "#client/shared";
import { contentTypeBytesMax, keyBytesMax } from "#proto";
import { plural, TextError } from "#runtime";
import { type Setting, UsageError, type Values } from "../../args/setting.ts";
import { bytesOf } from "../../output/values.ts";
import { contentType, keyPrefix } from "./flags.ts";
import { excerpt, type Notes, type NumberedRow, placeOf, type Source } from "./source.ts";

const mediaType = /^[\w.+-]+\/[\w.+-]+(?: ?;[ -~]*)?$/;
/** The type that a key gets if it is written without one. Its parameters hold Consul's flags. */
const untyped = /^(?:application\/octet-stream(?=;|$)|$)/;

export interface Rewrite {
  readonly prefix: string | undefined;
  readonly type: string | undefined;
}

/** @throws UsageError */
export function rewriteOf(values: Values, notes: Notes): Rewrite {
  const type = flagValue(values, contentType, notes);
  if (type !== undefined && (!mediaType.test(type) || type.length > contentTypeBytesMax))
    throw new UsageError(
      `--content-type: expected a media type of at most ${contentTypeBytesMax} characters, such as text/plain or application/json, got "${excerpt(type)}"`,
    );
  // Media types ignore case, but clients recognize them in lower case.
  const lowered = type?.replace(/^[^;]+/, (name) => name.toLowerCase());
  return { prefix: flagValue(values, keyPrefix, notes), type: lowered };
}

export function rewritten(source: Source, { prefix, type }: Rewrite, notes: Notes): Source {
  const prefixed = prefix === undefined ? source : { ...source, rows: withPrefix(source, prefix) };
  const typed = type === undefined ? prefixed : { ...source, rows: withType(prefixed, type, notes) };
  return notes.allows("invalid_json") ? typed : { ...source, rows: withValidJson(typed) };
}

/**
 * Other commands have flags of the same names. A variable that selects the keys of `kvorum export` must not
 * also rename them in the `kvorum import` of the same pipeline.
 */
function flagValue(values: Values, setting: Setting<string>, notes: Notes): string | undefined {
  const source = values.source(setting);
  if (source === "flag" || source === "default") return values.get(setting);
  notes.warn(`ignoring --${setting.flag} in the ${source}: for import, it is valid only on the command line`);
  return undefined;
}

async function* withPrefix(source: Source, prefix: string): AsyncIterable<NumberedRow> {
  for await (const { number, row } of source.rows) {
    const key =
      typeof row.key === "string"
        ? prefix + row.key
        : jsonBytesOf(Buffer.concat([bytesOf(prefix), bytesOf(row.key)]));
    const bytes = byteLength(key);
    if (bytes > keyBytesMax)
      throw new TextError(
        placeOf(source, number),
        undefined,
        `with --prefix, the key "${excerpt(row.key)}" has ${bytes} bytes, but the limit is ${keyBytesMax}`,
      );
    yield { number, row: { ...row, key } };
  }
}

/**
 * Applies the router's check of JSON in advance, so that an import with one bad value writes nothing.
 * @throws TextError
 */
async function* withValidJson(source: Source): AsyncIterable<NumberedRow> {
  for await (const numbered of source.rows) {
    const { key, value, contentType = "" } = numbered.row;
    if (isJsonType(contentType) && !isJson(bytesOf(value)))
      throw new TextError(
        placeOf(source, numbered.number),
        undefined,
        `the value of the key "${excerpt(key)}" is not valid JSON: correct it, or pass --allow invalid_json to store it as it is`,
      );
    yield numbered;
  }
}

/** A value that is not of the type keeps its own, because a client could not read it otherwise. */
async function* withType(source: Source, type: string, notes: Notes): AsyncIterable<NumberedRow> {
  const fits = checkOf(type, notes.allows("invalid_json"));
  let firstMisfit: Row | undefined;
  let misfits = 0;
  for await (const { number, row } of source.rows) {
    const own = source.hasDefaultTypes ? "" : (row.contentType ?? "");
    if (!untyped.test(own)) yield { number, row };
    else if (fits(row)) {
      const contentType = type + own.replace(untyped, "");
      if (contentType.length > contentTypeBytesMax)
        throw new TextError(
          placeOf(source, number),
          undefined,
          `with the parameters of the key "${excerpt(row.key)}", --content-type is longer than the limit of ${contentTypeBytesMax} characters`,
        );
      yield { number, row: { ...row, contentType } };
    } else {
      firstMisfit ??= row;
      misfits += 1;
      yield { number, row };
    }
  }
  if (firstMisfit === undefined) return;
  notes.warn(
    `--content-type does not apply to ${plural(misfits, "value")} that ${misfits === 1 ? "is" : "are"} not ${isJsonType(type) ? "JSON" : "UTF-8"}, first that of "${excerpt(firstMisfit.key)}"`,
  );
}

/**
 * The test for the rows that get the type. Invalid JSON gets it unless that is allowed, so that
 * `withValidJson` rejects it; the empty value of a folder never does.
 */
function checkOf(type: string, allowsInvalidJson: boolean): (row: Row) => boolean {
  if (isJsonType(type))
    return allowsInvalidJson ? ({ value }) => isJson(bytesOf(value)) : (row) => !isFolder(row);
  const needsUtf8 = type.startsWith("text/") && !/charset=(?!"?utf-?8)/i.test(type);
  return ({ value }) => !needsUtf8 || typeof value === "string" || isUtf8(bytesOf(value));
}

function isFolder({ key, value }: Row): boolean {
  return value === "" && typeof key === "string" && key.endsWith("/");
}
