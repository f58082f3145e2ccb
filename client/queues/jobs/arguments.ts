/**
 * What the parameters of queues accept (R66).
 * @module
 */
import * as a from "../../arguments/arguments.ts";
import {
  type Check,
  fields,
  ignore,
  is,
  mismatch,
  optional,
  rejectUndefined,
  type Signature,
  type Table,
} from "../../arguments/check.ts";
import { parseDuration } from "../../arguments/duration-grammar.ts";
import type { Call } from "../../base/types.ts";
import { isWellFormed } from "../../values/bytes.ts";
import { partitionsMax, priorityMax, spanMsMax } from "./layout.ts";
import type { AddOptions, QueueOptions } from "./types.ts";

export function options(table: Readonly<Record<string, Check>>): Check {
  return optional(fields(table));
}

/** A repeated `add` writes another key, so it cannot share an idempotency key; `id` serves that purpose. */
export const call: Table<Call> = a.callOfMany;
export const callOptions: Check = options(call);

export function integerUpTo(max: number, min = 1): Check {
  return is(
    `an integer from ${min} to ${max}`,
    (given) => Number.isInteger(given) && (given as number) >= min && (given as number) <= max,
  );
}

export function textUpTo(max: number): Check {
  return is(
    `a string of 1 to ${max} characters`,
    (given) => typeof given === "string" && given !== "" && given.length <= max && isWellFormed(given),
  );
}

/** With these limits, the longest key of a job is within the limit of a key. */
export const shortText: Check = textUpTo(128);

const prefixText: Check = (given, own, warn) => (given === "" ? given : shortText(given, own, warn));

const queueOptions: Table<QueueOptions> = {
  partitions: integerUpTo(partitionsMax),
  prefix: prefixText,
  cron: a.callback,
};

const checkQueueOptions = fields(queueOptions, (_, given, own) =>
  rejectUndefined(given, own, { prefix: "open the queue that has no prefix" }),
);

/**
 * The options of a queue that is opened through a view.
 * @throws KvorumError `bad_parameter` if the prefix is too long
 */
export function inView(viewPrefix: string, given: QueueOptions = {}): QueueOptions {
  const prefix = viewPrefix + (given.prefix ?? "");
  prefixText(prefix, "queue: the view's prefix, with options.prefix,", ignore);
  return { ...given, prefix };
}

/** The method that both `View` and `Tx` have. */
export const queueMethods: { readonly throwing: Record<string, Signature> } = {
  throwing: { queue: { name: shortText, codec: a.codec, options: optional(checkQueueOptions) } },
};

export const span: Check = (given, own, warn) =>
  parseDuration(`${a.duration(given, own, warn)}`) <= spanMsMax
    ? given
    : mismatch(own, "at most 3650d", given);

export const adding: Table<AddOptions> = {
  // A computed delay may be 0 or less.
  delay: (given, own, warn) => (typeof given === "number" && given <= 0 ? undefined : span(given, own, warn)),
  attempts: integerUpTo(1e6),
  id: shortText,
  idTtl: span,
  priority: integerUpTo(priorityMax, -priorityMax),
};
