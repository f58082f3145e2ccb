/**
 * What the command and `backup/` need to address the HTTP API and to read its responses. It imports only
 * types, so that a command can load it without the rest of the module.
 * @module
 */
import type { ApiType } from "./api/schemas.ts";
import type { Partition } from "./keys/keys.ts";

/** A JSON object whose fields are read by name. */
export type Document = Readonly<Record<string, unknown>>;

export function isDocument(value: unknown): value is Document {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

export function asDocument(value: unknown): Document {
  return typeof value === "object" && value !== null ? { ...value } : {};
}

export function documentsOf(value: unknown): readonly Document[] {
  return Array.isArray(value) ? value.map(asDocument) : [];
}

/**
 * The kinds of failure, each of which has an exit code. After `unavailable` nothing was applied; after
 * `unknown` a write may have been.
 */
export type Failure = "failed" | "usage" | "notFound" | "condition" | "unavailable" | "unknown";

/** A problem document (RFC 9457). Any field may be missing, because a proxy may have sent the response. */
export type Problem = { readonly [Name in keyof ApiType<"Problem">]?: ApiType<"Problem">[Name] | undefined };

/**
 * Classifies an error response.
 * @param writes - whether the request was a write. A write that fails with a server error may have been
 *   applied, unless the response states its outcome.
 */
export function failureOf(problem: Problem, writes: boolean): Failure {
  if (problem.outcome === "unknown") return "unknown";
  if (problem.code === "keyspace_full") return "failed";
  switch (problem.status) {
    case 404:
      return "notFound";
    case 412:
      return "condition";
    case 429:
    case 503:
    case 507:
      return "unavailable";
    case 500:
    case 502:
    case 504:
      if (writes && problem.outcome === undefined) return "unknown";
      return problem.status === 500 ? "failed" : "unavailable";
    default:
      return "failed";
  }
}

/** Formats a problem as one line, plus one line for each blocker that says more. */
export function describeProblem(problem: Problem): string {
  const code = problem.code ?? `status ${problem.status}`;
  const detail = problem.detail ?? problem.title;
  const outcome = problem.outcome === undefined ? "" : ` (${problem.outcome.replaceAll("_", " ")})`;
  const blockers = (problem.blockers ?? []).map(blockerText).filter((text) => text !== detail);
  return [`${code}${detail === undefined || detail === "" ? "" : `: ${detail}`}${outcome}`, ...blockers].join(
    "\n  ",
  );
}

/** Formats a blocker as `n4, shard 7: REASON`. */
export function blockerText({ node, shard, reason }: ApiType<"Blocker">): string {
  const where = [node, shard === undefined ? undefined : `shard ${shard}`].filter(
    (part) => part !== undefined,
  );
  return where.length === 0 ? reason : `${where.join(", ")}: ${reason}`;
}

/** The code of an error from Node or OpenSSL, or else its message. */
export function errorCode(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return (error as { code?: string }).code ?? errorCode(error.cause ?? error.message);
}

/** The base path of a keyspace's data API. */
export function basePath(name: string): string {
  return name === "default" ? "/v1" : `/v1/ks/${name}`;
}

/** Formats a duration as a query parameter. */
export function durationOf(ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : `${ms}ms`;
}

const escapes: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

/** Formats a key or value as one line: control characters are escaped, and binary data is shown as base64. */
export function plainText(value: unknown): string {
  if (typeof value === "string") {
    return value.replace(/\p{Cc}/gu, (control) => escapes[control] ?? `\\x${hexOf(control)}`);
  }
  const { base64 } = asDocument(value);
  return typeof base64 === "string" ? `base64:${base64}` : String(value);
}

/**
 * Formats the bound of a key range as one word. Bytes that are not visible text are escaped as `\xNN`, and so
 * are the backslash and the comma, which separates two bounds.
 */
export function boundText(bound: Uint8Array): string {
  const bytes = Buffer.from(bound);
  const isUtf8 = bytes.equals(Buffer.from(bytes.toString()));
  const encoding = isUtf8 ? "utf8" : "latin1";
  const escaped = isUtf8 ? /[\p{C}\p{Z}\\,]/gu : /[^!-~]|[\\,]/g;
  const escapeOf = (char: string): string =>
    Buffer.from(char, encoding).toString("hex").replace(/../g, "\\x$&");
  return bytes.toString(encoding).replace(escaped, escapeOf);
}

/**
 * Formats the bound of a shard: a key, or the number of a slot in a hash keyspace.
 * @param hex - the bound as the API returns it; empty if the shard is unbounded
 */
export function shardBoundText(hex: string, partition: Partition | undefined): string {
  const isSlot = partition === "hash" && hex.length === 4;
  return isSlot ? `slot:${Number.parseInt(hex, 16)}` : boundText(Buffer.from(hex, "hex"));
}

function hexOf(control: string): string {
  return control.charCodeAt(0).toString(16).padStart(2, "0");
}

/** Decodes a key or value from its JSON form: a string or `{"base64":"…"}`. */
export function bytesOf(value: unknown): Uint8Array {
  if (value instanceof Uint8Array) return value;
  const { base64 } = asDocument(value);
  return typeof base64 === "string" ? Buffer.from(base64, "base64") : Buffer.from(String(value));
}

/**
 * Matches a key that has the form of a collection's, and captures the collection's name, the part and the
 * rest. A name includes the prefix of its view, which may have `!`, but not before the name of a part.
 */
export const collectionKeyPattern: RegExp = /^(.+?)!(definition$|records\/|lists\/|index\/)(.*)$/s;

const lineFeed = 10;

/** Splits a byte stream into non-empty lines, and yields together the lines that one chunk completes. */
export async function* linesOf(chunks: AsyncIterable<Uint8Array>): AsyncIterable<readonly string[]> {
  let rest: readonly Uint8Array[] = [];
  for await (const chunk of chunks) {
    const end = chunk.lastIndexOf(lineFeed) + 1;
    if (end === 0) rest = [...rest, chunk];
    else {
      const lines = linesIn([...rest, chunk.subarray(0, end)]);
      rest = [chunk.subarray(end)];
      if (lines.length > 0) yield lines;
    }
  }
  const last = linesIn(rest);
  if (last.length > 0) yield last;
}

function linesIn(pieces: readonly Uint8Array[]): readonly string[] {
  return Buffer.concat(pieces)
    .toString()
    .split("\n")
    .filter((line) => line.trim() !== "");
}

/** Query parameters. Undefined ones are omitted. */
export type Query = Readonly<Record<string, string | Uint8Array | undefined>>;

/** A write whose outcome is unknown is retried only if it is sent `once`, or is `harmless`. */
export interface Request {
  readonly method: "GET" | "PUT" | "POST" | "DELETE" | "PATCH";
  readonly path: string;
  readonly query?: Query;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
  /** The write is sent under an idempotency key. */
  readonly once?: boolean;
  /** Applying the write twice does no harm. */
  readonly harmless?: boolean;
  /** Called for each attempt that may have been applied without a response, even if a later one succeeds. */
  readonly onUnknown?: () => void;
  /** The query or body for a further attempt, if it depends on the time, as the rest of a TTL does. */
  readonly rebuild?: () => Pick<Request, "query" | "body">;
  /** The time limit of all attempts together, if the user has set none. Default: 5 s. */
  readonly defaultTimeoutMs?: number;
  /** Once the series has had a response, a rejected connection is retried, because its node may restart. */
  readonly awaitsRestart?: boolean;
}

/** A series of requests with a common time limit. */
export interface Api<Sent extends Request = Request, Reply = { readonly body: Uint8Array }> {
  call(request: Sent): Promise<Reply>;
  /** Parses the response as JSON. */
  json(request: Sent): Promise<unknown>;
  /**
   * Streams an NDJSON response. Lines that arrive together are yielded together.
   * @param endless - the time limit applies only to the wait for the response's headers
   */
  lines(request: Sent, endless?: boolean): Promise<AsyncIterable<readonly string[]>>;
}

/** Labels every write through `api` with an action, by which an undo can select them. */
export function withAction<Sent extends Request, Reply>(
  api: Api<Sent, Reply>,
  action: string,
): Api<Sent, Reply> {
  const labelled = (request: Sent): Sent => ({
    ...request,
    headers: { ...request.headers, "kvorum-action": action },
  });
  return {
    ...api,
    call: (request) => api.call(labelled(request)),
    json: (request) => api.json(labelled(request)),
  };
}
