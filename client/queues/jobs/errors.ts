/**
 * The stored form of the error that has ended a job's last attempt.
 * @module
 */
import { type Fields, kindOf } from "../../arguments/check.ts";

const errorCharsMax = 1_000;
const stackCharsMax = 4_000;
/** A stack trace repeats its error's message, which must leave room for the frames. */
const repeatedCharsMax = 200;
/** Limit of an error and its causes together. They can form a cycle. */
const chainMax = 8;
const separator = "\n--- stack ---\n";

export interface JobError {
  /** The error and its causes. */
  readonly error: string;
  /** The stack traces of the error and its causes, or empty. */
  readonly stack: string;
}

/** Never throws. A handler can throw anything, and a text that cannot be stored would fail other jobs too. */
export function describeError(thrown: unknown): JobError {
  try {
    const chain = chainOf(thrown);
    const stacks = chain.map(stackOf).filter((stack) => stack !== "");
    return {
      error: storable(chain.map(summaryOf).join("; caused by "), errorCharsMax),
      stack: storable(stacks.join("\ncaused by "), stackCharsMax),
    };
  } catch {
    return { error: kindOf(thrown), stack: "" };
  }
}

export function formatError({ error, stack }: JobError): string {
  return stack ? error + separator + stack : error;
}

export function parseError(stored: string): JobError {
  const at = stored.indexOf(separator);
  if (at < 0) return { error: stored, stack: "" };
  return { error: stored.slice(0, at), stack: stored.slice(at + separator.length) };
}

/** An error, its `cause`, the `errors` of an aggregate, and so on for each of those. */
function chainOf(thrown: unknown): unknown[] {
  const chain = [thrown];
  for (const error of chain) {
    const { cause, errors } = Object(error) as Fields;
    const causes = [cause, ...(error instanceof AggregateError ? (errors as unknown[]) : [])];
    for (const one of causes)
      if (one !== undefined && one !== null && chain.length < chainMax && !chain.includes(one))
        chain.push(one);
  }
  return chain;
}

/** An object without a text of its own is shown by its fields. */
function summaryOf(error: unknown): string {
  const text = error === Object(error) && !("toString" in Object(error)) ? "[object " : String(error);
  if (typeof error !== "object" || !text.includes("[object ")) return text;
  // An error whose message was made from such an object has nothing better to show.
  if (stackOf(error) !== "") return text;
  const fields = fieldsOf(error);
  return fields === "{}" ? kindOf(error) : fields;
}

/** Like `JSON.stringify`, but accepts bigints and cycles. */
function fieldsOf(value: unknown): string {
  const seen = new Set<unknown>();
  return JSON.stringify(value, (_, field: unknown) => {
    if (typeof field === "bigint") return `${field}`;
    if (typeof field !== "object" || field === null) return field;
    if (seen.has(field)) return "(repeated)";
    seen.add(field);
    return field;
  });
}

function stackOf(error: unknown): string {
  const { stack, message } = Object(error) as Fields;
  if (typeof stack !== "string") return "";
  return typeof message === "string"
    ? stack.replace(message, () => message.slice(0, repeatedCharsMax))
    : stack;
}

function storable(text: string, charsMax: number): string {
  return text.slice(0, charsMax).replace(/\p{Surrogate}/gu, "\ufffd");
}
