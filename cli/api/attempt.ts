import {
  CommandError,
  describeProblem,
  type ExitCode,
  exitCodeOf,
  exitCodes,
  type Problem,
} from "../exit-codes.ts";
import {
  type ClientTls,
  type HttpAnswer,
  HttpFailure,
  type HttpReply,
  type HttpRequest,
  httpExchange,
  wholeReply,
} from "./http-request.ts";
import type { RequestId } from "./request-id.ts";

/** The cluster takes no longer deadline. */
const clusterTimeoutMsMax = 60_000;
/** So much at most the cluster's deadline lies before ours, for its answer to arrive: it knows what was done. */
const answerMsMax = 500;
/** Whoever is silent for longer than the cluster's longest deadline stays so. */
export const attemptMsMax: number = clusterTimeoutMsMax + answerMsMax;

/** Parameters by name; what is undefined is left out. */
export type Query = Readonly<Record<string, string | Uint8Array | undefined>>;

export interface Request {
  readonly method: "GET" | "PUT" | "DELETE" | "POST" | "PATCH";
  /** From `/v1` on. */
  readonly path: string;
  readonly query?: Query;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  /** A write without one is not sent again when nobody knows what became of it, unless that is `harmless`. */
  readonly id?: RequestId;
  readonly harmless?: boolean;
  /** Called for each attempt that may have been applied without a response, even if a later one succeeds. */
  readonly onUnknown?: () => void;
}

/** Why one attempt came to nothing. */
export class Failure extends CommandError {
  readonly problem: Problem;
  /** Wall-clock time of whoever refused it; NaN: nobody did. */
  readonly serverMs: number;

  constructor(exitCode: ExitCode, message: string, problem: Problem = {}, date = "") {
    super(exitCode, message);
    this.problem = problem;
    this.serverMs = Date.parse(date);
  }

  get refusesId(): boolean {
    const { code } = this.problem;
    return code === "idempotency_expired" || code === "bad_parameter";
  }

  /** Under its id a write has one answer, whichever attempt gets to hear it. Others tell of their attempt alone. */
  get settles(): boolean {
    return this.problem.status === 409 || this.problem.status === 412;
  }
}

interface Attempt<T> {
  readonly request: Request;
  readonly bearer: string | undefined;
  readonly tls: ClientTls;
  readonly timeoutMs: number;
  readonly read: (answer: HttpAnswer) => Promise<T>;
}

/** Asks one address. */
export async function attempt<T>(
  base: string,
  { request, bearer, tls, timeoutMs, read }: Attempt<T>,
): Promise<T | Failure> {
  const writes = request.method !== "GET";
  const target = urlOf(base, request, timeoutMs);
  const sent: HttpRequest = {
    method: request.method,
    headers: {
      ...request.headers,
      ...(request.id === undefined ? {} : { "idempotency-key": request.id.text }),
      ...(bearer === undefined ? {} : { authorization: `Bearer ${bearer}` }),
    },
    tls,
    timeoutMs,
    ...(request.body === undefined ? {} : { body: request.body }),
  };
  try {
    return await httpExchange(target, sent, async (answer) =>
      answer.status < 400 ? read(answer) : refusal(await wholeReply(answer), writes),
    );
  } catch (error) {
    if (!(error instanceof HttpFailure)) throw error;
    const what = `${target.origin}: ${error.message}`;
    if (!error.connected) return new Failure(exitCodes.unavailable, `${what}: ${hintOf(error.message)}`);
    return new Failure(writes ? exitCodes.unknown : exitCodes.unavailable, `${what}: no whole answer came`);
  }
}

/** @param message - with the code of what Node or OpenSSL complains of */
function hintOf(message: string): string {
  if (/ALERT/.test(message)) return "it asks for a certificate that it knows: --tls-cert and --tls-key";
  if (/ALTNAME/.test(message)) return "its certificate is for another name";
  if (/CERT|^UNABLE_TO/.test(message)) return "nobody known signed its certificate: --tls-ca says who did";
  return "is a cluster running there?";
}

function urlOf(base: string, { path, query }: Request, timeoutMs: number): URL {
  const clusterMs = Math.min(clusterTimeoutMsMax, timeoutMs - Math.min(answerMsMax, timeoutMs / 10));
  const parameters = { ...query, timeout: `${Math.max(1, Math.floor(clusterMs))}ms` };
  const pairs = Object.entries(parameters).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${escaped(value)}`],
  );
  return new URL(`${base.replace(/\/+$/, "")}${path}?${pairs.join("&")}`);
}

function escaped(value: string | Uint8Array): string {
  if (typeof value === "string") return encodeURIComponent(value);
  return Buffer.from(value).toString("hex").replace(/../g, "%$&");
}

function refusal(reply: HttpReply, writes: boolean): Failure {
  const problem = problemOf(reply);
  return new Failure(exitCodeOf(problem, writes), describeProblem(problem), problem, reply.headers.date);
}

function problemOf({ status, body }: HttpReply): Problem {
  try {
    const parsed: unknown = JSON.parse(new TextDecoder().decode(body));
    return typeof parsed === "object" && parsed !== null ? { ...parsed, status } : { status };
  } catch {
    return { status };
  }
}
