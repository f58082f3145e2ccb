import type { AdminOutcome } from "#router/routing";
import { authorise } from "../../auth/access.ts";
import { requireType } from "../../request/accept.ts";
import { badParameter } from "../../request/query.ts";
import type { Exchange } from "../../server/exchange.ts";
import type { HandlerContext } from "../context.ts";
import { problemOf } from "../failures.ts";

/**
 * `GET /v1/admin/audit`.
 * @throws Problem if the request is invalid
 */
export function serveAudit(exchange: Exchange, { router, services, nodeName }: HandlerContext): void {
  authorise(exchange.permissions, "admin");
  requireType(exchange, "application/json");
  const query = exchange.query();
  const since = query.take("since.audit");
  const until = query.take("until.audit");
  const by = query.take("by.audit");
  if (until !== undefined && until < (since ?? 0)) throw badParameter("until", "must not be before since");
  if (by === "") throw badParameter("by", "must not be empty");
  const type = query.take("type.audit");
  const limit = query.take("limit");
  const cursor = query.take("cursor");
  if (cursor !== undefined && !/^[1-9]\d{0,14}$/.test(cursor))
    throw badParameter("cursor", "must be the cursor of a page of audit records");
  const timeoutMs = query.timeoutMs();
  const request = { operation: "audit.list", parameters: { since, until, by, type, limit, cursor } };
  const respond = (outcome: AdminOutcome): void => {
    const head = `Kvorum-Served-By: ${nodeName(outcome.servedBy)}\r\n`;
    if (outcome.kind === "ok") exchange.json(200, `${head}Cache-Control: no-store\r\n`, outcome.body);
    else exchange.fail(problemOf({ ...outcome, kind: "failed", attempts: 0 }, head));
  };
  services.audit.flush(() => router.admin(request, timeoutMs, respond));
}
