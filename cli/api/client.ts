import { type Fetch, Kvorum, KvorumError } from "#client";
import { keyspace } from "../args/flags.ts";
import { UsageError } from "../args/setting.ts";
import type { Context } from "../command.ts";
import { CommandError, exitCodes } from "../exit-codes.ts";
import { openApi } from "./api.ts";
import { type Request, RequestError } from "./request.ts";

/** Only `Api` knows the addresses. The client needs one to build its URLs, and never connects to it. */
const origin = "http://cluster.invalid";
/** The headers from which the client takes the servers' time and the facts of an entry. */
const clientHeaders = ["date", "etag", "content-type", "kvorum-expires", "kvorum-lease"];

/**
 * Returns a client of `--keyspace` whose requests go through `openApi`, so that TLS, retries, `--timeout` and
 * exit codes are those of every command. It cannot watch. Pass its errors to `commandErrorOf`.
 */
export function openClient(context: Pick<Context, "values" | "io">): Kvorum {
  const api = openApi(context);
  const fetch: Fetch = async (url, { method, headers, body }) => {
    const { "idempotency-key": id, authorization: _, ...rest } = Object.fromEntries(new Headers(headers));
    const path = url.slice(origin.length).replace(/[?&]timeout=\d+ms$/, "");
    const request = { method, path, headers: rest, body: body ?? undefined, once: id !== undefined };
    try {
      const reply = await api.call(request as Request);
      const fields = clientHeaders.flatMap((name): [string, string][] => {
        const value = reply.headers.get(name);
        return value === null ? [] : [[name, value]];
      });
      return new Response(reply.body.slice(), { status: reply.status, headers: fields });
    } catch (error) {
      const code = error instanceof RequestError ? error.problem.code : undefined;
      // An absent key is a result for the client, which also has fallbacks for an older server's routes.
      if (code !== "not_found" && code !== "no_such_route") throw error;
      return Response.json((error as RequestError).problem, {
        status: 404,
        headers: { "kvorum-code": code },
      });
    }
  };
  const options = { url: origin, fetch, retry: false, batching: false, timeout: "1d" } as const;
  return new Kvorum({ ...options, keyspace: context.values.get(keyspace) });
}

/**
 * The error that a command reports for one of `openClient`'s client. Any other error is returned as it is.
 */
export function commandErrorOf(error: unknown): unknown {
  if (!KvorumError.is(error)) return error;
  if (error.cause instanceof CommandError || error.cause instanceof UsageError) return error.cause;
  return error.code === "bad_parameter"
    ? new UsageError(error.message)
    : new CommandError(exitCodes.failed, error.message);
}
