import { isLeaseId, consulKeyspace as keyspace, type LeaseId, systemKeyspace } from "#proto";
import {
  type AccessLevel,
  authorise,
  authoriseLevel,
  deletableBy,
  leaseOwnerOf,
  Problem,
} from "#router/http";
import { type Lease, leaseRange } from "#router/routing";
import type { CompatRequest, CompatRoute } from "../service.ts";
import type { BlockingQueries } from "./blocking-queries.ts";
import { knownIndexOf, queryHead, waitMsOf } from "./queries.ts";
import { readSession, sessionJson, sessionOf } from "./session-format.ts";

/** Consul's API has no pagination, so a longer list is reduced to the caller's sessions, or rejected. */
const listedMax = 10_000;
const pageLeases = 1_000;
/** Consul's header for a list that omits what belongs to other tokens. */
const filteredHead = "X-Consul-Results-Filtered-By-ACLs: true\r\n";

interface Listed {
  readonly sessions: readonly Lease[];
  readonly isFiltered?: boolean;
}

/** The routes under `/v1/session`. A session is a lease, with Consul's attributes. */
export function sessionRoutes(blocking: BlockingQueries): Readonly<Record<string, CompatRoute>> {
  return {
    consulSessionCreate: { paths: ["/v1/session/create"], PUT: create },
    consulSessionDestroy: { paths: ["/v1/session/destroy/:id"], PUT: destroy },
    consulSessionRenew: { paths: ["/v1/session/renew/:id"], PUT: renew },
    consulSessionInfo: { paths: ["/v1/session/info/:id"], GET: (request) => info(request, blocking) },
    consulSessionList: {
      paths: ["/v1/session/list", "/v1/session/node/:node"],
      GET: (request) => list(request, blocking),
    },
  };
}

/**
 * The live session with this id, if there is one.
 * @throws Problem
 */
async function findSession(request: CompatRequest, id: string): Promise<Lease | undefined> {
  const found = await findLease(request, id);
  return found?.session === undefined ? undefined : found;
}

/**
 * The live lease with this id, which need not have been created as a session.
 * @throws Problem
 */
export async function findLease({ calls }: CompatRequest, id: string): Promise<Lease | undefined> {
  return isLeaseId(id) ? (await calls.leases("find", { lease: id })).found : undefined;
}

async function create(request: CompatRequest): Promise<void> {
  authoriseSession(request, "write");
  const session = readSession(request.body, request.backend.name);
  const { lease } = await request.calls.leases("grant", {
    ...session,
    owner: leaseOwnerOf(request.exchange.permissions),
  });
  request.exchange.json(200, "", { ID: lease });
}

/** As in Consul, destroying a session that does not exist succeeds. */
async function destroy(request: CompatRequest): Promise<void> {
  authoriseSession(request, "write");
  const { exchange, calls } = request;
  const lease = idOf(request);
  if (isLeaseId(lease)) await calls.leases("revoke", { lease, mayDelete: deletableBy(exchange.permissions) });
  exchange.json(200, "", true);
}

async function renew(request: CompatRequest): Promise<void> {
  authoriseSession(request, "write");
  const lease = idOf(request);
  if ((await findSession(request, lease)) === undefined)
    throw new Problem("no_such_lease", `Session id '${lease.slice(0, 64)}' not found`);
  request.exchange.json(200, "", [sessionJson(await request.calls.leases("renew", { lease }))]);
}

async function info(request: CompatRequest, blocking: BlockingQueries): Promise<void> {
  authoriseSession(request, "read");
  const id = idOf(request);
  await serveQuery(request, blocking, isLeaseId(id) ? id : undefined, async () => {
    const found = await findSession(request, id);
    return { sessions: found === undefined ? [] : [found] };
  });
}

/**
 * The list reveals ids, so it needs a token for all of the keyspace. The sessions of other principals never
 * make it fail (R86). A session without an owner may be the caller's, so it is never omitted.
 */
async function list(request: CompatRequest, blocking: BlockingQueries): Promise<void> {
  authorise(request.permissionsIn(keyspace), "read");
  const node = Buffer.from(request.captured("node")).toString();
  const isListed = (lease: Lease): boolean =>
    lease.session !== undefined && (node === "" || sessionOf(lease)?.Node === node);
  const { name } = request.exchange.permissions.principal;
  const mayBeOwn = ({ owner = name }: Lease): boolean => owner === name;
  await serveQuery(request, blocking, undefined, async () => {
    let sessions: Lease[] = [];
    let isFiltered = false;
    let after: LeaseId | undefined;
    do {
      const page = await request.calls.leases("list", { after, limit: pageLeases });
      if (sessions.push(...page.leases.filter(isListed)) > listedMax) isFiltered = true;
      if (isFiltered) sessions = sessions.filter(mayBeOwn);
      if (sessions.length > listedMax)
        throw new Problem("request_too_large", `a list may have at most ${listedMax} sessions`);
      after = page.next;
    } while (after !== undefined);
    return { sessions, isFiltered };
  });
}

/** Lists the sessions. If the client's index describes them, first blocks until a lease starts or ends. */
async function serveQuery(
  request: CompatRequest,
  blocking: BlockingQueries,
  watched: LeaseId | undefined,
  read: () => Promise<Listed>,
): Promise<void> {
  const { exchange, calls } = request;
  const known = knownIndexOf(request);
  const waitMs = waitMsOf(request);
  let listed = await read();
  if (known === indexOf(listed)) {
    exchange.disconnectOnRevocation();
    const isChanged = async (): Promise<boolean> => indexOf(await read()) !== known;
    await blocking.changed(
      request,
      { keyspace: systemKeyspace, range: leaseRange(watched), isChanged },
      waitMs,
    );
    calls.restart();
    listed = await read();
  }
  const head = queryHead(indexOf(listed), 0) + (listed.isFiltered === true ? filteredHead : "");
  exchange.json(200, head, listed.sessions.map(sessionJson));
}

/**
 * Sessions are in several shards and leave no trace when they end, so the index is derived from the list
 * itself. It changes with the list, but can decrease, which Consul's clients must tolerate.
 */
function indexOf({ sessions }: Listed): number {
  return sessions.reduce((newest, { revision }) => Math.max(newest, revision), 1) + sessions.length;
}

/**
 * A session is not a key, so a token for any part of the keyspace may use it.
 * @throws Problem forbidden
 */
function authoriseSession(request: CompatRequest, wanted: AccessLevel): void {
  authoriseLevel(request.permissionsIn(keyspace), wanted);
}

function idOf(request: CompatRequest): string {
  return Buffer.from(request.captured("id")).toString();
}

/** `GET /v1/agent/self`. Lock clients read the node's name from it. */
export const consulAgent = (datacenter: string): CompatRoute => ({
  paths: ["/v1/agent/self"],
  GET: (request) => {
    authoriseSession(request, "read");
    const { name } = request.backend;
    const Config = { Datacenter: datacenter, NodeName: name, Server: true };
    request.exchange.json(200, "", {
      Config,
      Member: { Name: name, Status: 1, Tags: { dc: datacenter } },
      Meta: {},
    });
  },
});
