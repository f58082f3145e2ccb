import { sequenceMax } from "#proto";
import type { SessionWrite } from "#router/routing";
import { Problem } from "../api/problem.ts";
import type { Exchange } from "../server/exchange.ts";
import { idempotencyKey } from "./idempotency-key.ts";
import type { Query } from "./query.ts";

/** How a client identifies a write for its retries: by at most one of these. */
interface WriteIdentity {
  readonly id?: string | undefined;
  readonly client?: SessionWrite | undefined;
}

const anonymous: WriteIdentity = {};
const sessionHeader = /^([\da-f]{16})\.(\d{1,15})\.(\d{1,15})\.(\d{1,14})(\.all)?$/;

/**
 * Parses `Idempotency-Key` or `Kvorum-Session`. The header keeps the session's id out of access logs. With
 * `session=true`, the server rejects a write whose header a proxy has dropped, instead of applying it without
 * deduplication (R59).
 * @throws Problem bad_parameter
 */
export function readWriteIdentity(exchange: Exchange, query: Query): WriteIdentity {
  const id = idempotencyKey(exchange);
  const header = exchange.headers["kvorum-session"];
  if (query.take("session") === true && header === undefined)
    throw new Problem(
      "bad_parameter",
      "session=true needs the header Kvorum-Session: let proxies pass it on",
    );
  if (header === undefined) return id === undefined ? anonymous : { id };
  if (id !== undefined)
    throw new Problem("bad_parameter", "Kvorum-Session cannot be combined with Idempotency-Key");
  return { client: parseSession(String(header)) };
}

function parseSession(header: string): SessionWrite {
  const parts = sessionHeader.exec(header);
  const sequence = Number(parts?.[2]);
  const lowestUnanswered = Number(parts?.[3]);
  if (parts !== null && lowestUnanswered <= sequence && sequence <= sequenceMax) {
    const coversAnyKeys = parts[5] !== undefined;
    return {
      session: parts[1] as string,
      sequence,
      lowestUnanswered,
      startedMs: Number(parts[4]),
      coversAnyKeys,
    };
  }
  throw new Problem(
    "bad_parameter",
    "header Kvorum-Session: must be ID.SEQUENCE.LOWEST.START[.all], with 16 lower-case hex digits, LOWEST <= SEQUENCE < 2^48, and ms since 1970",
  );
}
