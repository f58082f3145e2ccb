import { type Api, longRequestMsMax, type Request } from "./cluster.ts";
import { ClusterError, hasCode, isTransient } from "./errors.ts";

/**
 * Repeats a request once, with a long time limit, if the cluster could not serve it in time. A stall of a few
 * seconds or the restart of a node then does not end a transfer of hours. The first limit stays short, so
 * that a silent node is soon passed over, and a waiting write lengthens its key's TTL by little.
 *
 * Every request must be harmless to repeat. Streams are not repeated.
 */
export function patientApi(api: Api): Api {
  return {
    call: (request) => sendPatiently(request, (each) => api.call(each)),
    json: (request) => sendPatiently(request, (each) => api.json(each)),
    lines: (request, endless) => api.lines(request, endless),
  };
}

async function sendPatiently<T>(request: Request, send: (request: Request) => Promise<T>): Promise<T> {
  try {
    return await send(request);
  } catch (first) {
    // A request that fails for its token's rate has already waited for minutes.
    if (!isTransient(first) || hasCode(first, "rate_limited")) throw first;
    const repeated = {
      ...request,
      ...request.rebuild?.(),
      defaultTimeoutMs: longRequestMsMax,
      awaitsRestart: true,
    };
    return await send(repeated).catch((second: unknown) => {
      // A request that was not applied says nothing about the first, whose outcome may be unknown (R81).
      throw second instanceof ClusterError && second.kind === "unavailable" ? first : second;
    });
  }
}
