import { type Code, errorCodes, consulKeyspace as keyspace } from "#proto";
import { authorise, type Backend, Problem, requirePlace, type ServerExchange, splitUrl } from "#router/http";
import { Places } from "#runtime";
import { addressesOf } from "../cluster.ts";
import { ensureKeyspace, isMissingKeyspace } from "../keyspaces.ts";
import { Parameters } from "../parameters.ts";
import { type CompatRequest, type CompatRoute, CompatService } from "../service.ts";
import { SharedSnapshots } from "../shared-snapshots.ts";
import { BlockingQueries } from "./blocking-queries.ts";
import { entryJson } from "./entry.ts";
import { indexParameter, readOperations, uint64Parameter } from "./operations.ts";
import { query } from "./queries.ts";
import { checkScope, defaultDatacenter } from "./scope.ts";
import { consulAgent, sessionRoutes } from "./sessions.ts";
import { prefixSelection } from "./state.ts";
import { type Coordination, transact } from "./transaction.ts";
import type { ConsulOperation, Result } from "./txn-builder.ts";
import { WriteQueue } from "./write-queue.ts";

const createTimeoutMs = 10_000;
const createRetryMs = 500;
/** Limit of requests in flight, except blocked queries. Each holds memory even after a disconnect (R41). */
const defaultRequestsMax = 2_000;

export interface ConsulOptions {
  /** The name by which requests may select this cluster. */
  readonly datacenter?: string | undefined;
  readonly requestsMax?: number | undefined;
  /** The limit of blocked queries. */
  readonly waitsMax?: number | undefined;
}

/** Consul's key-value and session APIs over the keyspace `consul`. */
export class ConsulService extends CompatService {
  readonly protocol = "consul";
  readonly notFoundText =
    "this port serves only /v1/kv, /v1/txn, /v1/session, /v1/status and /v1/agent/self of the Consul API";
  readonly #backend: Backend;
  readonly #datacenter: string;
  readonly #blocking: BlockingQueries;
  #isClosed = false;
  #isCreating = false;
  readonly #requests: Places;

  constructor(backend: Backend, options: ConsulOptions = {}) {
    const { datacenter = defaultDatacenter, requestsMax = defaultRequestsMax, waitsMax } = options;
    const requests = new Places(requestsMax, "Consul requests are in flight");
    const blocking = new BlockingQueries(requests, waitsMax);
    const { router, clock } = backend;
    const snapshots = new SharedSnapshots({ snapshots: router.snapshots, clock, keyspace, owner: "consul" });
    const shared = { snapshots, writeQueue: new WriteQueue(backend) };
    const consulKv: CompatRoute = {
      paths: ["/v1/kv", "/v1/kv/", "/v1/kv/*"],
      GET: (request) => query(request, blocking, shared.snapshots),
      PUT: (request) => put(request, shared),
      DELETE: (request) => remove(request, shared),
    };
    const consulTxn: CompatRoute = {
      paths: ["/v1/txn"],
      PUT: (request) => serveTransaction(request, shared),
    };
    const routes = { consulKv, consulTxn, consulStatus, consulAgent: consulAgent(datacenter) };
    super({ ...routes, ...sessionRoutes(blocking) }, backend);
    this.#datacenter = datacenter;
    this.#blocking = blocking;
    this.#requests = requests;
    this.#backend = backend;
    this.#startCreation();
  }

  /** @throws Problem */
  protected override async serve(exchange: ServerExchange, handle: () => Promise<void>): Promise<void> {
    checkScope(exchange, this.#datacenter);
    const { name } = exchange.permissions.principal;
    requirePlace(this.#requests, name, { rejectedBy: "consul_requests", close: true });
    exchange.freePlace = this.#requests.take(name);
    try {
      await handle();
    } catch (error) {
      // A missing keyspace must not yield 404, which a Consul client reads as "key absent".
      if (!isMissingKeyspace(error)) throw error;
      // An operator or a standby's replayer may have deleted it.
      this.#startCreation();
      throw new Problem("unavailable", `the keyspace ${keyspace} is being created`, { retryAfterMs: 1_000 });
    } finally {
      exchange.freePlace();
    }
  }

  authorizationOf({ headers, target }: ServerExchange): string | undefined {
    const token = headers["x-consul-token"] ?? new Parameters(target.query).text("token");
    return token === undefined ? undefined : `Bearer ${token}`;
  }

  /**
   * Consul's clients retry only 500, its status for an outage. On any other, Patroni demotes its primary. A
   * token's limit is no outage, and an immediate retry is what it must prevent.
   */
  readonly statusOf = (code: Code): number =>
    errorCodes[code].retryable && code !== "rate_limited" && code !== "too_many_leases"
      ? 500
      : errorCodes[code].status;

  close(): void {
    this.#isClosed = true;
    this.#blocking.close();
  }

  #startCreation(): void {
    if (this.#isCreating) return;
    this.#isCreating = true;
    void this.#createKeyspace().then(() => {
      this.#isCreating = false;
    });
  }

  /** Creates the keyspace, retrying until it succeeds, because the cluster may still be starting. */
  async #createKeyspace(): Promise<void> {
    const { clock, logger } = this.#backend;
    for (let logged = ""; !this.#isClosed;) {
      try {
        await ensureKeyspace(
          this.#backend,
          { name: keyspace, partition: "range", shards: 1 },
          createTimeoutMs,
        );
        return;
      } catch (error) {
        const why = error instanceof Error ? error.message : String(error);
        if (why !== logged) logger.info({ keyspace, why }, "cannot create the keyspace yet; retrying");
        logged = why;
        await new Promise<void>((resolve) => clock.after(createRetryMs, resolve));
      }
    }
  }
}

/** `PUT /v1/kv/{key}` */
async function put(request: CompatRequest, shared: Coordination): Promise<void> {
  const { parameters, body } = request;
  const key = request.key();
  const value = { key, value: body, flags: uint64Parameter(parameters, "flags") ?? 0n };
  const given = ["cas", "acquire", "release"].filter((name) => parameters.has(name));
  if (given.length > 1) throw new Problem("bad_request", `Conflicting flags: ${given.join(" and ")}`);
  const index = indexParameter(parameters, "cas");
  const session = parameters.text("acquire") ?? parameters.text("release");
  const operation: ConsulOperation =
    session !== undefined
      ? { verb: parameters.has("acquire") ? "lock" : "unlock", session, ...value }
      : index === undefined
        ? { verb: "set", ...value }
        : { verb: "cas", index, ...value };
  await serveOperation(request, operation, shared);
}

/** `DELETE /v1/kv/{key}` */
async function remove(request: CompatRequest, shared: Coordination): Promise<void> {
  const { parameters, exchange } = request;
  const index = indexParameter(parameters, "cas");
  if (parameters.has("recurse")) {
    if (index !== undefined) throw new Problem("bad_request", "Conflicting flags: recurse and cas");
    await removeTree(request, shared);
    exchange.json(200, "", true);
    return;
  }
  const key = request.key();
  await serveOperation(
    request,
    index === undefined ? { verb: "delete", key } : { verb: "delete-cas", key, index },
    shared,
  );
}

/** Deletes a tree atomically, as Consul does, if it fits a transaction, and otherwise in pages (R73). */
async function removeTree(request: CompatRequest, shared: Coordination): Promise<void> {
  // `/v1/kv$PREFIX` with an unset variable. Consul deletes nothing for this path either.
  if (splitUrl(request.exchange.request.url ?? "").path === "/v1/kv")
    throw new Problem("key_empty", "Missing key name: to delete every key, use the path /v1/kv/");
  const key = request.captured("key");
  try {
    await transact(request, [{ verb: "delete-tree", key }], shared);
  } catch (error) {
    if (!(error instanceof Problem) || error.code !== "request_too_large") throw error;
    request.exchange.release();
    await request.calls.deleteRange(keyspace, prefixSelection(key).range);
  }
}

async function serveOperation(
  request: CompatRequest,
  operation: ConsulOperation,
  shared: Coordination,
): Promise<void> {
  const outcome = await transact(request, [operation], shared);
  const rejection = outcome.kind === "rejected" ? outcome.rejections[0] : undefined;
  // Clients recognise a lost session by this status.
  if (rejection?.isInvalidSession === true)
    request.exchange.respond(500, "Content-Type: text/plain\r\n", rejection.why);
  else request.exchange.json(200, "", outcome.kind === "done");
}

/** `PUT /v1/txn` */
async function serveTransaction(request: CompatRequest, shared: Coordination): Promise<void> {
  const operations = readOperations(request.body);
  request.exchange.countOperations(operations.length);
  const outcome = await transact(request, operations, shared);
  if (outcome.kind === "done") {
    const results = outcome.results.map(resultJson).join(",");
    request.exchange.respond(
      200,
      "Content-Type: application/json\r\n",
      `{"Results":[${results}],"Errors":null}`,
    );
    return;
  }
  const errors = outcome.rejections.map(({ at, why }) => ({ OpIndex: at, What: why }));
  request.exchange.json(409, "", { Results: null, Errors: errors });
}

function resultJson({ entry, withValue }: Result): string {
  return `{"KV":${entryJson(entry, withValue)}}`;
}

const consulStatus: CompatRoute = {
  paths: ["/v1/status/:what(leader|peers)"],
  GET: ({ exchange, backend }) => {
    authorise(exchange.permissions, "read");
    const { leader, peers } = addressesOf(backend);
    exchange.json(200, "", exchange.target.captured["what"] === "leader" ? leader : peers);
  },
};
