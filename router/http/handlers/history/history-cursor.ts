/**
 * The cursors of `/v1/history`. That of a part has a part's encoded keys in addition.
 *
 * ```
 * u8 first letter of the order | f64 time, or 0 | key
 * u8 `p` | f64 time, or 0 before the first page | u16 length, start | u16 length, end | key
 * ```
 * @module
 */
import { noBytes, timeMicrosMax } from "#proto";
import type { VersionsIntent } from "#router/routing";
import { cursorOf, positionOf } from "../../request/key-range.ts";
import { badParameter } from "../../request/query.ts";

type Cursor = Pick<VersionsIntent, "position" | "part">;
type Order = VersionsIntent["order"];

const partLetter = "p";
const headBytes = 9;
const lengthBytes = 2;

export function historyCursorOf({ position, part }: Cursor, order: Order): string | null {
  const head = Buffer.alloc(headBytes, part === undefined ? order[0] : partLetter);
  head.writeDoubleBE(position?.micros ?? 0, 1);
  const bounds = part === undefined ? [] : [part.start, part.end];
  const fields = bounds.flatMap((key) => [Uint8Array.of(key.length >> 8, key.length), key]);
  return cursorOf(Buffer.concat([head, ...fields, position?.key ?? noBytes]));
}

/** @throws Problem bad_parameter */
export function readHistoryCursor(cursor: string, order: Order): Cursor {
  let unread = Buffer.from(positionOf(cursor));
  const invalid = (): never => {
    throw badParameter("cursor", `is not from a page of /v1/history with order=${order}`);
  };
  const take = (length: number): Buffer => {
    if (unread.length < length) invalid();
    const taken = unread.subarray(0, length);
    unread = unread.subarray(length);
    return taken;
  };
  const takeKey = (): Buffer => take(take(lengthBytes).readUInt16BE());
  const head = take(headBytes);
  const letter = head.toString("latin1", 0, 1);
  const micros = head.readDoubleBE(1);
  if (!Number.isInteger(micros) || micros < 0 || micros > timeMicrosMax) invalid();
  if (order === "time" && letter === partLetter) {
    const part = { start: takeKey(), end: takeKey() };
    return { part, position: micros === 0 ? undefined : { key: unread, micros } };
  }
  if (letter !== order[0] || (order === "time" && micros === 0)) invalid();
  return { position: { key: unread, micros: micros === 0 ? undefined : micros } };
}
