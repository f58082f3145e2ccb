import { config, keyspace, tlsCa, tlsCert, tlsKey, url } from "../../args/flags.ts";
import { formatTime } from "../../args/times.ts";
import type { Context } from "../../command.ts";
import { shellWord } from "../../output/shell.ts";

/** The arguments of `kvorum undo`. An empty prefix selects all keys. Times are in µs since 1970. */
export interface UndoArguments {
  readonly key?: string | undefined;
  readonly prefix?: string | undefined;
  readonly start?: string | undefined;
  readonly end?: string | undefined;
  readonly since?: number | undefined;
  readonly until?: number | undefined;
  readonly by?: string | undefined;
  readonly action?: string | undefined;
  readonly type?: string | undefined;
}

/**
 * A command line of `kvorum undo` for the cluster and the keyspace of this command, quoted for the shell. It
 * never has the token.
 */
export function undoLine(
  { values }: Pick<Context, "values">,
  { key, prefix, since, until, ...rest }: UndoArguments,
  inKeyspace: string | undefined = values.get(keyspace),
): string {
  const flags: Record<string, string | undefined> = {
    prefix: prefix || undefined,
    start: rest.start,
    end: rest.end,
    since: since === undefined ? undefined : formatTime(since),
    until: until === undefined ? undefined : formatTime(until),
    by: rest.by,
    action: rest.action,
    type: rest.type,
    keyspace: inKeyspace,
    url: values.source(url) === "flag" ? values.get(url)?.join(",") : undefined,
  };
  for (const setting of [config, tlsCa, tlsCert, tlsKey])
    if (values.source(setting) === "flag") flags[setting.flag] = values.get(setting);
  const words = Object.entries(flags).flatMap(([flag, text]) =>
    text === undefined ? [] : [`--${flag}${text.startsWith("-") ? "=" : " "}${shellWord(text)}`],
  );
  if (prefix === "") words.unshift("--all");
  if (key?.startsWith("-") === true) words.push("--", shellWord(key));
  else if (key !== undefined) words.unshift(shellWord(key));
  return `kvorum undo ${words.join(" ")}`;
}
