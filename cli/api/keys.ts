import { consistency, keyspace, maxStaleness, minRevision } from "../args/flags.ts";
import { UsageError } from "../args/setting.ts";
import type { Context } from "../command.ts";
import type { Query, Request } from "./request.ts";

const maxKeyBytes = 4096;

/** What the data API serves in the keyspace that `--keyspace` names. */
export function pathOf({ values }: Pick<Context, "values">, resource: string): string {
  return `${basePath(values.get(keyspace, "default"))}/${resource}`;
}

/** Where a keyspace's data is served. */
export function basePath(name: string): string {
  return name === "default" ? "/v1" : `/v1/ks/${name}`;
}

/** The key as a path; as a parameter where URL libraries would take the path for a way up. */
export function resourceOf(context: Pick<Context, "values">, key = ""): Pick<Request, "path" | "query"> {
  const bytes = Buffer.byteLength(key);
  if (bytes === 0 || bytes > maxKeyBytes)
    throw new UsageError(`key: expected 1 to ${maxKeyBytes} bytes, got ${bytes}`);
  if (key === "." || key === "..") return { path: pathOf(context, "kv"), query: { key } };
  return { path: pathOf(context, `kv/${encodeURIComponent(key)}`) };
}

/** How fresh a read is to be, as parameters. */
export function freshness({ values }: Pick<Context, "values">): Query {
  return {
    consistency: values.get(consistency),
    max_staleness: durationOf(values.get(maxStaleness)),
    min_revision: values.get(minRevision)?.toString(),
  };
}

/** As parameters have it. */
export function durationOf(ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : `${ms}ms`;
}
