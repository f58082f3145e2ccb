/** Converts between replies and Lua's values, by the rules of Redis. @module */
import { latin1Of } from "#proto";
import { type PlainReply, scriptLimits } from "../batch.ts";
import { Abort } from "./abort.ts";
import { beforeNul, longOf, textOfNumber } from "./c-values.ts";
import type { Frame } from "./frame.ts";
import type { Heap, LuaType, Slot } from "./heap.ts";

/** Pushes the reply of a command. */
export function pushReply(frame: Frame, reply: PlainReply): void {
  if (typeof reply === "bigint") frame.push(Number(reply));
  else if (reply === null || typeof reply !== "object") frame.push(reply ?? false);
  else if ("status" in reply) pushRecord(frame, { ok: reply.status });
  else if ("error" in reply)
    pushRecord(frame, { err: latin1Of(Buffer.from(reply.error)), ignore_error_stats_update: true });
  else if ("typed" in reply) pushReply(frame, reply.content);
  else {
    frame.pushTable();
    for (const [i, item] of reply.entries()) {
      frame.push(i + 1);
      pushReply(frame, item);
      frame.popField();
    }
  }
}

export function pushRecord(frame: Frame, record: Readonly<Record<string, string | boolean>>): void {
  frame.pushTable();
  for (const [name, value] of Object.entries(record)) {
    frame.push(name);
    frame.push(value);
    frame.popField();
  }
}

/** @param latin1 - the text of an error in Lua */
export function errorOf(latin1: string): PlainReply {
  return { error: Buffer.from(trimLineEnds(latin1), "latin1").toString() };
}

export function trimLineEnds(text: string): string {
  const isLineEnd = (at: number): boolean => text[at] === "\r" || text[at] === "\n";
  let start = 0;
  let end = text.length;
  while (isLineEnd(start)) start++;
  while (end > start && isLineEnd(end - 1)) end--;
  return text.slice(start, end);
}

/** Reads the result of one script. It runs no metamethod. */
export class ReplyReader {
  readonly #heap: Heap;
  /** Each element counts 16 bytes, because it becomes an object. */
  #bytes = 0;
  /** The fields of each table, which can occur many times in a reply. */
  readonly #tables = new Map<number, ReadonlyMap<string | number, Slot>>();

  constructor(heap: Heap) {
    this.#heap = heap;
  }

  /** @throws Abort beyond the limits of a reply */
  read(slot: Slot, depth = 1): PlainReply {
    const heap = this.#heap;
    const type = heap.type(slot);
    this.#count(16);
    if (type === "string") return this.#text(slot);
    if (type === "table") return this.#table(slot, depth);
    if (type !== "number") return heap.isTrue(slot) ? 1 : null;
    const whole = Math.trunc(heap.number(slot)) + 0;
    return Number.isSafeInteger(whole) ? whole : longOf(whole);
  }

  #table(slot: Slot, depth: number): PlainReply {
    if (depth > scriptLimits.replyDepthMax)
      throw new Abort(`the script's reply has more than ${scriptLimits.replyDepthMax} levels`);
    const address = this.#heap.word(slot);
    const fields = this.#tables.get(address) ?? this.#heap.fields(slot);
    this.#tables.set(address, fields);
    const special = this.#special(fields, depth);
    if (special !== undefined) return special;
    const items: PlainReply[] = [];
    for (let item = fields.get(1); item !== undefined; item = fields.get(items.length + 1))
      items.push(this.read(item, depth + 1));
    return items;
  }

  /** The first field that has a special name and the right type decides. */
  #special(fields: ReadonlyMap<string | number, Slot>, depth: number): PlainReply | undefined {
    const heap = this.#heap;
    const field = (name: string, type: LuaType, of = fields): Slot | undefined => {
      const slot = of.get(name);
      return slot !== undefined && heap.type(slot) === type ? slot : undefined;
    };
    const error = field("err", "string");
    if (error !== undefined) return errorOf(beforeNul(this.#text(error)));
    const status = field("ok", "string");
    if (status !== undefined) return { status: beforeNul(this.#text(status)) };
    const double = field("double", "number");
    if (double !== undefined) return { typed: "double", content: textOfDouble(heap.number(double)) };
    const big = field("big_number", "string");
    if (big !== undefined) return { typed: "bigNumber", content: this.#text(big).replace(/[\r\n]/g, " ") };
    const verbatim = field("verbatim_string", "table");
    const [format, text] = ["format", "string"].map(
      (name) => verbatim && field(name, "string", heap.fields(verbatim)),
    );
    if (format !== undefined && text !== undefined) {
      const extension = beforeNul(heap.text(format)).slice(0, 3).padEnd(3);
      return { typed: "verbatim", content: this.#text(text), format: extension };
    }
    const map = field("map", "table");
    const collection = map ?? field("set", "table");
    if (collection === undefined) return undefined;
    const content: PlainReply[] = [];
    heap.forEach(collection, (value, key, index) => {
      if (key === undefined) this.#count(16);
      content.push(key === undefined ? index : this.read(key, depth + 1));
      if (map !== undefined) content.push(this.read(value, depth + 1));
    });
    return { typed: map === undefined ? "set" : "map", content };
  }

  #text(slot: Slot): string {
    const text = this.#heap.text(slot);
    this.#count(text.length);
    return text;
  }

  #count(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes > scriptLimits.replyBytesMax)
      throw new Abort(`the script's reply exceeds ${scriptLimits.replyBytesMax} bytes`);
  }
}

function textOfDouble(number: number): string {
  return Object.is(number, -0) ? "-0" : textOfNumber(number, number < 0);
}
