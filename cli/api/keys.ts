import { basePath, durationOf } from "#proto/responses";
import * as set from "../args/flags.ts";
import { UsageError } from "../args/setting.ts";
import { formatTime, timeResolver } from "../args/times.ts";
import type { Context } from "../command.ts";
import type { Api } from "./api.ts";
import type { Query, Request } from "./request.ts";
import { serverTimeMicros } from "./server-time.ts";

export { basePath, durationOf } from "#proto/responses";

const maxKeyBytes = 4096;

/** The path of a data API resource in the keyspace of `--keyspace`. */
export function pathOf({ values }: Pick<Context, "values">, resource: string): string {
  return `${basePath(values.get(set.keyspace, "default"))}/${resource}`;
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
  return timeResolver(values, () => serverTimeMicros(api))(set.at);
}

/**
 * The times of `--since` and `--until`, in µs since 1970.
 * @throws UsageError
 */
export async function periodOf(
  { values }: Context,
  api: Api,
  command: string,
): Promise<Record<"since" | "until", number | undefined>> {
  const timeOf = timeResolver(values, () => serverTimeMicros(api));
  const since = await timeOf(set.since);
  const until = await timeOf(set.until);
  if (since !== undefined && until !== undefined && until < since)
    throw new UsageError(
      `${command}: --until (${formatTime(until)}) is before --since (${formatTime(since)})`,
    );
  return { since, until };
}

/** The query parameters for the flags that choose the state to read. */
export async function freshness({ values }: Pick<Context, "values">, api: Api): Promise<Query> {
  return {
    consistency: values.get(set.consistency),
    max_staleness: durationOf(values.get(set.maxStaleness)),
    min_revision: values.get(set.minRevision)?.toString(),
    snapshot: values.get(set.snapshot),
    at: (await pastMicros({ values }, api))?.toString(),
  };
}
