import { type Code, errorCodes } from "#proto";

/** The meaning of each error and what to do about it: the source of the error reference and /docs/errors. */
export const errorTexts: Readonly<Record<Code, string>> = {
  bad_request:
    "The request is malformed: for example a badly escaped path, an unquoted condition or an unexpected body. `detail` names the part.",
  key_empty: "A key must have at least one byte. `/v1/kv/` and `/v1/kv` need `?key=`.",
  key_too_large: "A key can have at most 4,096 bytes, counted after percent-decoding.",
  bad_parameter:
    "A query parameter, header, setting or JSON field is unknown, missing, repeated or invalid. `detail` names it.",
  unauthenticated:
    "This server requires a token. Send `Authorization: Bearer TOKEN` with a token from its token file. The command line reads `KVORUM_TOKEN`.",
  forbidden:
    "The token does not allow this request, or the key is outside the token's keyspace or prefix. The server also rejects an unknown `Origin` or `Host`; allow them with `--cors-origin` and `--host`.",
  not_found: "The key, node, shard or operation does not exist.",
  no_such_route: "No route matches the path. `/openapi.json` lists all routes.",
  no_such_keyspace: "The keyspace does not exist. `GET /v1/admin/keyspaces` lists them.",
  no_such_lease:
    "The lease has expired, was revoked, or never existed. An ended lease cannot be renewed: grant a new one, and put its keys again.",
  method_not_allowed:
    "The route exists but does not support this method. The `Allow` header lists the supported methods.",
  not_acceptable: "The `Accept` header excludes every media type in which this resource is available.",
  cross_shard:
    "Operations that must be in one shard are in several. The router then runs them separately, so a caller does not need to handle this code.",
  contention:
    "Other transactions held keys of this request until its timeout. Nothing was applied. Retry, with the same `Idempotency-Key` if there is one.",
  not_a_number: "The value cannot be incremented because it is not a decimal integer.",
  out_of_range: "The result of the increment would exceed ±(2^53 − 1).",
  idempotency_expired:
    "The result of this `Idempotency-Key` is no longer retained, or holds a purged value. The original request may have been applied. The retry was not, and no other will be within `idempotency_keep_ms`.",
  conflict:
    "The request conflicts with the current state of the cluster; `detail` says how. If a plan no longer fits the cluster, create a new one.",
  blocked:
    "The operation cannot start, and no part of it was started. `blockers` lists what must change first, by shard and node.",
  compacted:
    "The history after this watch token is no longer retained, or the token was issued before a recovery, by another cluster, or for a keyspace that was deleted. Read the current state and watch from there. For a read at a time: the keyspace keeps no key history, or the time is before its window, whose start is `earliest`.",
  snapshot_gone:
    "The snapshot was deleted, its TTL ended, it had to keep more than `snapshot_keep_bytes` of old values in a shard, or a merge or a recovery ended it. Open a new snapshot and read everything again.",
  precondition_failed:
    "The `If-Match` or `If-None-Match` condition is false. `ETag` and `revision` give the current revision. If the key does not exist, there is no `ETag` and `revision` is 0.",
  value_too_large: "A value can have at most `max_value_bytes` bytes (1 MiB by default).",
  request_too_large:
    "The request is too large. Split it into smaller ones. Bodies of the admin API are limited to 64 KiB.",
  uri_too_long: "The request line exceeds 64 KiB.",
  unsupported_media_type:
    "This route does not support the body's media type or encoding. A value can have any `Content-Type` but no `Content-Encoding`.",
  misdirected:
    "The request has the `Kvorum-Cluster` of another cluster, or a `Kvorum-Masked-Token` for another process. Nothing was applied. Retry at another address, or with a new pad.",
  idempotency_conflict:
    "The `Idempotency-Key` was already used for a different request. With `committed: true`, that request has certainly committed. Use a new key for each piece of work.",
  standby:
    "The cluster is a standby: it accepts no writes. Send the write to the primary cluster, or promote this one with `kvorum promote`.",
  too_busy:
    "Too many requests or bytes are in flight; `rejected_by` names the limit. This attempt applied nothing, but an earlier one with the same `Idempotency-Key` may have. Retry after `Retry-After`, with exponential backoff.",
  rate_limited:
    "The token has used its `requests_per_s` or `bytes_per_s`. This attempt applied nothing. Retry after `Retry-After`, or the more exact `retry_after_ms`. The rates hold for the whole cluster, so another node does not help.",
  too_many_leases:
    "The token has reached `max_leases_per_token` or `max_leases_per_file_token`, which count leases and Consul sessions. Revoke some, let them expire, or raise the limit with `kvorum config set`.",
  too_slow:
    "The server ended a stream because the client read nothing for a minute, or because slow clients held too much memory. Read faster or watch fewer keys, and resume after the last event received.",
  headers_too_large: "The headers exceed 64 KiB in total.",
  internal:
    "The server hit an unexpected error, which it logged with the `request_id`. A write may or may not have been applied.",
  not_implemented:
    "`Transfer-Encoding` names a coding other than `chunked`. Nothing was applied. Send the body uncompressed.",
  unavailable:
    "No leader or quorum is reachable, or this node is shutting down. For a write, `outcome` says whether it may still be applied; usually it was never proposed. Retry, on another node if possible.",
  timeout:
    "No response arrived before the deadline (`?timeout=`). A write may have been applied, or may still be applied. A data write or cluster change that had an `Idempotency-Key` is safe to repeat with the same key. Otherwise read the key first, or make the write conditional.",
  storage_full:
    "Too few replicas of the shard have free disk space to form a quorum. Writes that add data are rejected, including deletes and renewals that key history or an open snapshot would copy. Reads still work. Add space or a node, delete keys with `kvorum del --prefix PREFIX --purge`, or shorten the history.",
  too_many_idempotency_keys:
    "The `Idempotency-Key` is new, and the shard already remembers `max_idempotency_keys_per_shard` keys. Nothing was applied, and retries under earlier keys still work. Raise that setting, lower `idempotency_keep_ms`, or use UUIDv7s, which do not count.",
  keyspace_full:
    "The keyspace has reached its `max_bytes`. Writes that add data are rejected; reads and deletes still work. Locks, and transactions that also delete a key, work until a reserve above the limit is used up. Delete keys, or raise the limit with `kvorum keyspaces set NAME --max-bytes SIZE`.",
};

export function errorsPage(): string {
  const sections = codes().map(
    ({ code, status, title, retryable }) =>
      `<h2 id="${code}">${code}</h2><p><b>${status}</b> · ${escapeHtml(title)} · ${
        retryable ? "retryable" : "not retryable"
      }</p><p>${escapeHtml(errorTexts[code]).replace(/`([^`]*)`/g, "<code>$1</code>")}</p>`,
  );
  return page(
    "Kvorum: errors",
    `<h1>Errors</h1><p><a href="/docs">Documentation</a></p>${sections.join("\n")}`,
  );
}

export function codes(): { code: Code; status: number; title: string; retryable: boolean }[] {
  return (Object.keys(errorCodes) as Code[]).map((code) => ({ code, ...errorCodes[code] }));
}

function page(title: string, body: string): string {
  return `<!doctype html><html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>${escapeHtml(title)}</title><style>body{font:16px/1.5 system-ui;max-width:44rem;margin:2rem auto;padding:0 1rem}code{background:#8882}</style>${body}</html>\n`;
}

function escapeHtml(text: string): string {
  return text.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll('"', "&quot;");
}
