import { basePath, durationOf } from "#proto/responses";
import { at, consistency, keyspace, maxStaleness, minRevision, snapshot } from "../args/flags.ts";
import { UsageError } from "../args/setting.ts";
import { timeResolver } from "../args/times.ts";
import type { Context } from "../command.ts";
import type { Api } from "./api.ts";
import type { Query, Request } from "./request.ts";
import { serverTimeMicros } from "./server-time.ts";

export { basePath, durationOf } from "#proto/responses";

const maxKeyBytes = 4096;

/** The path of a data API resource in the keyspace of `--keyspace`. */
export function pathOf({ values }: Pick<Context, "values">, resource: string): string {
  return `${basePath(values.get(keyspace, "default"))}/${resource}`;
}

/** The URL of a key. `.` and `..` go in the query, because URL parsers would resolve them in a path. */
export function resourceOf(context: Pick<Context, "values">, key = ""): Pick<Request, "path" | "query"> {
  const bytes = Buffer.byteLength(key);
  if (bytes === 0 || bytes > maxKeyBytes)
    throw new UsageError(`key: expected 1 to ${maxKeyBytes} bytes, got ${bytes}`);
  if (key === "." || key === "..") return { path: pathOf(context, "kv"), query: { key } };
  return { path: pathOf(context, `kv/${encodeURIComponent(key)}`) };
}

/** The time of `--at`, in µs since 1970. A duration gives a later one with each call. */
export function pastMicros({ values }: Pick<Context, "values">, api: Api): Promise<number | undefined> {
  return timeResolver(values, () => serverTimeMicros(api))(at);
}

/** The query parameters for the flags that choose the state to read. */
export async function freshness({ values }: Pick<Context, "values">, api: Api): Promise<Query> {
  return {
    consistency: values.get(consistency),
    max_staleness: durationOf(values.get(maxStaleness)),
    min_revision: values.get(minRevision)?.toString(),
    snapshot: values.get(snapshot),
    at: (await pastMicros({ values }, api))?.toString(),
  };
}
