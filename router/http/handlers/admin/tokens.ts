/**
 * The router's part of the requests for stored tokens. A secret leaves it only in the response.
 * @module
 */
import { createHash } from "node:crypto";
import { type AdminRequest, type ApiType, isTokenName, secretPrefix, tokenNameRule } from "#proto";
import type { AdminOutcome, Router } from "#router/routing";
import type { Random } from "#runtime";
import { Problem } from "../../api/problem.ts";
import type { Authenticator } from "../../auth/authenticator.ts";

export interface TokenRequestOptions {
  readonly router: Pick<Router, "admin">;
  readonly random: Random;
  readonly authenticator: Pick<Authenticator, "requiresToken" | "hasFileToken">;
}

const openServerWarning =
  "this server has no token file, so it also accepts requests without a token, with admin access: start every node and router with --token-file";

/**
 * Sends a request for stored tokens. A creation or rotation gets a new secret, of which placement receives
 * only the digest.
 * @param done - `isReplay`: the change was made, but the outcome is an error because its secret is lost
 * @throws Problem bad_parameter
 */
export function sendTokenRequest(
  request: AdminRequest,
  timeoutMs: number,
  { router, random, authenticator }: TokenRequestOptions,
  done: (outcome: AdminOutcome, isReplay?: boolean) => void,
): void {
  const { operation, parameters } = request;
  const { name } = parameters;
  // The message omits the name, which may be a secret that was given in its place.
  if (typeof name === "string" && !isTokenName(name)) throw new Problem("bad_parameter", tokenNameRule);
  // Placement takes a null parameter as absent.
  const given = Object.fromEntries(Object.entries(parameters).map(([key, value]) => [key, value ?? false]));
  if (operation !== "tokens.create" && operation !== "tokens.rotate")
    return router.admin({ ...request, parameters: given }, timeoutMs, done);
  const secret = secretPrefix + random.hex(32);
  const digest = createHash("sha256").update(secret).digest();
  const advice = `get a new one with: kvorum tokens rotate ${name} --overlap ${operation === "tokens.create" ? "0s" : "1h"}`;
  router.admin({ ...request, parameters: { ...given, digest } }, timeoutMs, (outcome) => {
    if (outcome.kind === "error") {
      if (outcome.outcome !== "unknown") return done(outcome);
      const detail = `${outcome.detail}. If the change was made, its secret is lost; ${advice}`;
      return done({ ...outcome, detail });
    }
    const { has_digest: hasDigest, ...token } = outcome.body as ApiType<"Token"> & { has_digest: boolean };
    if (!hasDigest) {
      const detail = `the change was made, but the token ${name} has the secret of another request, such as an earlier one with this Idempotency-Key, and no secret is stored; ${advice}`;
      return done({ kind: "error", code: "conflict", detail, outcome: "unknown" }, true);
    }
    const warnings = [...(token.warnings ?? []), ...(authenticator.requiresToken ? [] : [openServerWarning])];
    if (authenticator.hasFileToken(token.name))
      warnings.push(
        `a file token is also named ${token.name}: key history, the audit log and limits cannot tell the two apart`,
      );
    done({ ...outcome, body: { ...token, secret, warnings } });
  });
}
