import type { Code, Kvorum } from "#client";
import { clientOver, KvorumError } from "#client/internal";
import { Caller, type CallOptions, type Reader, type Reply, type Request, replyOf } from "#client/requests";
import { keyspace } from "../args/flags.ts";
import { UsageError } from "../args/setting.ts";
import type { Context } from "../command.ts";
import { CommandError, exitCodes } from "../exit-codes.ts";
import { CommandCaller, connectionOf, requestTimeoutMs } from "./caller.ts";
import { queryOf, RequestError } from "./request.ts";

/**
 * Returns a client of `--keyspace` whose TLS, retries, `--timeout` and exit codes are those of every command.
 * Pass its errors to `commandErrorOf`.
 */
export function openClient(context: Pick<Context, "values" | "io">): Kvorum {
  return clientOver(new ClientCaller(context), context.values.get(keyspace));
}

/**
 * Returns a client with the retries of an application, for a command that must outlast a restart of the
 * nodes. It retries a rejected connection, and `--timeout` applies to each call.
 */
export function openLastingClient(context: Pick<Context, "values" | "io">): Kvorum {
  const { values } = context;
  const caller = new Caller({ ...connectionOf(context), timeoutMs: requestTimeoutMs(values) });
  return clientOver(caller, values.get(keyspace));
}

/** Gives every call of a `Kvorum` the command's policy. */
class ClientCaller extends CommandCaller {
  override call(request: Request, options: CallOptions = {}): Promise<Reply> {
    return this.open(request, options, replyOf);
  }

  override async open<T>(request: Request, options: CallOptions, read: Reader<T>): Promise<T> {
    const { idempotencyKey } = options;
    try {
      return await this.send({ ...request, query: queryOf(request.query), idempotencyKey }, read, options);
    } catch (error) {
      throw error instanceof RequestError ? clientErrorOf(request, error) : error;
    }
  }
}

/** The client handles some failures by their code, as when a proxy lacks a route. */
function clientErrorOf({ method, path }: Request, error: RequestError): KvorumError {
  const { code = "unavailable", detail, status = 503, retryable = status >= 500 } = error.problem;
  const outcome = error.exitCode === exitCodes.unknown ? "unknown" : "not_applied";
  // The client has chosen the route or key. The exit code `notFound` is for what the user has named.
  const isAbsent = code === "no_such_route" || code === "not_found";
  const cause = isAbsent ? new CommandError(exitCodes.failed, `${method} ${path}: ${detail}`) : error;
  return new KvorumError(code as Code, cause.message, { status, retryable, outcome, cause });
}

/**
 * The error that a command reports for one of `openClient`'s client. Any other error is returned as it is.
 */
export function commandErrorOf(error: unknown): unknown {
  if (!KvorumError.is(error)) return error;
  if (error.cause instanceof CommandError) return error.cause;
  return error.code === "bad_parameter"
    ? new UsageError(error.message)
    : new CommandError(exitCodes.failed, error.message);
}
