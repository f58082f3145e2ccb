import { createHash } from "node:crypto";
import { type ApiType, isLeaseId, type LeaseId, type LeaseMember } from "#proto";
import type { Failure, Lease, LeaseApi, LeaseOwner } from "#router/routing";
import { Problem } from "../../api/problem.ts";
import {
  type AccessLevel,
  allows,
  authorise,
  authoriseLevel,
  denial,
  type Permissions,
  scopesFor,
} from "../../auth/access.ts";
import { requireType } from "../../request/accept.ts";
import { jsonOfBytes } from "../../request/byte-values.ts";
import { idempotencyKey } from "../../request/idempotency-key.ts";
import { parseJsonObject } from "../../request/json-body.ts";
import { readLeaseId } from "../../request/lease-id.ts";
import { OperationFields } from "../../request/operation-fields.ts";
import { badParameter } from "../../request/query.ts";
import type { Exchange } from "../../server/exchange.ts";
import { problemOf } from "../failures.ts";

/** A shorter lease would end during a leader election. */
const leaseTtlMsMin = 1_000;
const pageItems = 100;
const noStore = "Cache-Control: no-store\r\n";

/**
 * `/v1/leases`. A lease belongs to no keyspace, so a token that is restricted to some keys may use it: its
 * random id is the permission. Only the list, which reveals ids, needs an unrestricted token.
 */
export class LeaseHandlers {
  readonly #leases: LeaseApi;

  constructor(leases: LeaseApi) {
    this.#leases = leases;
  }

  /** @throws Problem if the request is invalid */
  serveAll(exchange: Exchange, body: Uint8Array): void {
    if (exchange.method === "POST") this.#grant(exchange, body);
    else this.#list(exchange);
  }

  /** @throws Problem if the request is invalid */
  serveOne(exchange: Exchange): void {
    if (exchange.method === "DELETE") this.#revoke(exchange);
    else this.#show(exchange);
  }

  /** @throws Problem if the request is invalid */
  renew(exchange: Exchange): void {
    const timeoutMs = begin(exchange, "write");
    this.#leases.renew({ lease: leaseOf(exchange), timeoutMs, requester: exchange }, (outcome) => {
      if (outcome.kind === "failed") fail(exchange, outcome);
      else exchange.json(200, "", { expires: leaseJson(outcome).expires });
    });
  }

  #grant(exchange: Exchange, body: Uint8Array): void {
    const timeoutMs = begin(exchange, "write");
    const ttlMs = new OperationFields(parseJsonObject(exchange, body), ["ttl"]).ttlMs();
    if (ttlMs < leaseTtlMsMin)
      throw new Problem(
        "bad_parameter",
        `field "ttl": the TTL of a lease must be at least ${leaseTtlMsMin}ms`,
      );
    const intent = {
      ttlMs,
      id: scopedKey(exchange),
      owner: leaseOwnerOf(exchange.permissions),
      timeoutMs,
      requester: exchange,
    };
    this.#leases.grant(intent, (outcome) => {
      if (outcome.kind === "failed") return fail(exchange, outcome);
      const { id, expires } = leaseJson(outcome);
      exchange.json(201, `Location: /v1/leases/${id}\r\n`, { id, expires });
    });
  }

  #list(exchange: Exchange): void {
    const timeoutMs = begin(exchange, "read");
    authorise(exchange.permissions, "read");
    const query = exchange.query();
    const after = query.take("cursor");
    if (after !== undefined && !isLeaseId(after))
      throw badParameter("cursor", "must be the cursor of a page of leases");
    const limit = query.take("limit") ?? pageItems;
    this.#leases.list({ after, limit, countsKeys: true, timeoutMs, requester: exchange }, (outcome) => {
      if (outcome.kind === "failed") return fail(exchange, outcome);
      const items = outcome.leases.map((lease) => ({ ...leaseJson(lease), key_count: lease.keyCount }));
      exchange.json(200, noStore, { items, cursor: outcome.next ?? null });
    });
  }

  #show(exchange: Exchange): void {
    const timeoutMs = begin(exchange, "read");
    this.#leases.show({ lease: leaseOf(exchange), timeoutMs, requester: exchange }, (outcome) => {
      if (outcome.kind === "failed") return fail(exchange, outcome);
      if (!outcome.keys.every((member) => allowsMember(exchange.permissions, "read", member)))
        return exchange.fail(
          denial(exchange.permissions, "showing a lease needs read access to every attached key"),
        );
      const keys = outcome.keys.map(({ keyspace, key }) => ({ keyspace, key: jsonOfBytes(key) }));
      exchange.json(200, noStore, { ...leaseJson(outcome), keys });
    });
  }

  #revoke(exchange: Exchange): void {
    const timeoutMs = begin(exchange, "write");
    const intent = {
      lease: leaseOf(exchange),
      mayDelete: deletableBy(exchange.permissions),
      timeoutMs,
      requester: exchange,
    };
    this.#leases.revoke(intent, (outcome) => {
      if (outcome.kind === "failed") fail(exchange, outcome);
      else exchange.json(200, "", { deleted: outcome.existed });
    });
  }
}

export function leaseOwnerOf({ principal, isStored }: Permissions): LeaseOwner {
  return { name: principal.name, isStored: isStored === true };
}

/** The `mayDelete` of a revocation; undefined if the token is not restricted to some keys. */
export function deletableBy(permissions: Permissions): ((member: LeaseMember) => boolean) | undefined {
  if (isUnrestricted(permissions)) return undefined;
  return (member) => allowsMember(permissions, "write", member);
}

function isUnrestricted(permissions: Permissions): boolean {
  return scopesFor(permissions, "write").some(
    (scope) => scope.keyspace === undefined && scope.prefix === undefined,
  );
}

/**
 * Checks the token's level and the requests' common parts.
 * @returns the timeout in ms
 * @throws Problem
 */
function begin(exchange: Exchange, wanted: AccessLevel): number {
  authoriseLevel(exchange.permissions, wanted);
  requireType(exchange, "application/json");
  exchange.timeoutMs = exchange.remainderOf(exchange.query().timeoutMs());
  return exchange.timeoutMs;
}

function allowsMember(
  permissions: Permissions,
  wanted: AccessLevel,
  { keyspace, key }: LeaseMember,
): boolean {
  return allows({ ...permissions, within: keyspace }, wanted, key);
}

function leaseOf({ target }: Exchange): LeaseId {
  return readLeaseId(target.captured["lease"], "the path");
}

function leaseJson({ lease, ttlMs, expiresMs }: Lease): ApiType<"ListedLease"> {
  return {
    id: lease,
    ttl_ms: ttlMs ?? null,
    expires: expiresMs === undefined ? null : new Date(expiresMs).toISOString(),
  };
}

function fail(exchange: Exchange, failure: Failure): void {
  const isDenied = failure.code === "forbidden";
  exchange.fail(isDenied ? denial(exchange.permissions, failure.detail) : problemOf(failure, ""));
}

/**
 * The idempotency key of a grant. A lease's id is the permission to use it, so a restricted token must not
 * get the lease of another scope by sending the same key.
 */
function scopedKey(exchange: Exchange): string | undefined {
  const key = idempotencyKey(exchange);
  const { permissions } = exchange;
  if (key === undefined || isUnrestricted(permissions)) return key;
  const scopes = permissions.scopes.flatMap(({ keyspace, prefix }) => [keyspace, prefix?.toString("hex")]);
  return createHash("sha256")
    .update(JSON.stringify([...scopes, key]))
    .digest("hex");
}
