import { isDeepStrictEqual } from "node:util";
import type { TokenRule } from "#router/http";
import { type AuditLog, auditTarget, serverActor } from "#router/routing";

/** Records a reload of the token file that has changed a token, by the names of those tokens (R84). */
export function auditTokenReload(
  audit: Pick<AuditLog, "record">,
  before: readonly TokenRule[],
  now: readonly TokenRule[],
): void {
  const twinIn = (rules: readonly TokenRule[], { digest }: TokenRule): TokenRule | undefined =>
    rules.find((rule) => rule.digest.equals(digest));
  // An unnamed token is known by its position, which changes with other lines.
  const termsOf = (rule: TokenRule): unknown => [rule.scopes, rule.attribution];
  const groups = Object.entries({
    added: now.filter((rule) => twinIn(before, rule) === undefined),
    removed: before.filter((rule) => twinIn(now, rule) === undefined),
    changed: now.filter((rule) => !isDeepStrictEqual(termsOf(twinIn(before, rule) ?? rule), termsOf(rule))),
  }).filter(([, rules]) => rules.length > 0);
  if (groups.length === 0) return;
  const target = auditTarget(
    groups.map(([change, rules]) => [change, rules.map(({ principal }) => principal.name).join(",")]),
  );
  audit.record({ ...serverActor, type: "admin", operation: "reloadTokenFile", target }, { outcome: "ok" });
}
