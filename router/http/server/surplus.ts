import { Problem } from "../api/problem.ts";
import { type ClientErrorOptions, closingResponse } from "./client-errors.ts";
import type { SurplusProtocol } from "./connection-limit.ts";

const probeLine = /^(?:GET|HEAD) \/(?:healthz|readyz|metrics)(?:\?\S*)? HTTP\/1\.[01]\r\n/;

/**
 * HTTP's treatment of a connection beyond the limit. It may make one health check or scrape. Otherwise an
 * orchestrator would restart a node that serves its clients, and no metric would show the reason.
 */
export function httpSurplus(options: ClientErrorOptions): SurplusProtocol {
  const detail = "this server has too many connections; reuse connections, or try another server";
  const problem = new Problem("unavailable", detail, { retryAfterMs: 1_000 });
  return {
    rejection: () => closingResponse(problem, options),
    exemptRequest: (received) => {
      const text = received.toString("latin1");
      if (!probeLine.test(text)) return undefined;
      return Buffer.from(text.replace("\r\n", "\r\nConnection: close\r\n"), "latin1");
    },
  };
}
