import { type Admin, Kvorum } from "#client";
import { Caller, type Query, type Request } from "#client/caller";
import { defaultFetch, defaultSeams } from "#client/defaults";
import { compareNames } from "../logic/format.ts";
import type { Access, Activity, Lease, ListedLease, Status, Views } from "./types.ts";

/** A poll is not retried, because the next one follows. This limit decides how soon an outage shows. */
const pollTimeoutMs = 4_000;

/** The cluster version from which placement serves the dashboard's own listings. */
const listingsSince = 5;

export function hasListings({ cluster }: Status): boolean {
  return (cluster.version ?? 1) >= listingsSince;
}

/** All requests of the page. They go to the server that served it. Every method throws `KvorumError`. */
export class Api {
  /** For what the user does: retried, and applied at most once. */
  readonly kv: Kvorum;
  /** For what the page polls. */
  readonly poll: Admin;
  readonly #caller: Caller;

  constructor(token: string | undefined) {
    const url = new URL(".", location.href).href.replace(/\/$/, "");
    this.kv = new Kvorum({ url, token, batching: false });
    this.poll = new Kvorum({ url, token, retry: false, timeout: pollTimeoutMs }).admin;
    this.#caller = new Caller({
      urls: [url],
      token: () => token,
      timeoutMs: pollTimeoutMs,
      retry: false,
      seams: defaultSeams,
      fetch: defaultFetch,
    });
  }

  access(): Promise<Access> {
    return this.#json("/v1/access");
  }

  async status(): Promise<Status> {
    const [cluster, nodes, running] = await Promise.all([
      this.poll.getCluster(),
      this.poll.listNodes(),
      this.poll.listOperations({ state: "running" }),
    ]);
    return {
      cluster,
      nodes: nodes.toSorted((a, b) => compareNames(a.name, b.name)),
      running,
      atMs: Date.now(),
    };
  }

  activity(after: number): Promise<Activity> {
    return this.#json("/v1/activity", { after });
  }

  views(): Promise<Views> {
    return this.#json("/v1/views");
  }

  leases(cursor: string | undefined): Promise<{ items: readonly ListedLease[]; cursor: string | null }> {
    return this.#json("/v1/leases", { cursor, limit: 50 });
  }

  lease(id: string): Promise<Lease> {
    return this.#json(`/v1/leases/${encodeURIComponent(id)}`);
  }

  async revokeLease(id: string): Promise<void> {
    await this.#json(`/v1/leases/${encodeURIComponent(id)}`, {}, "DELETE");
  }

  async #json<T>(path: string, query: Query = {}, method: Request["method"] = "GET"): Promise<T> {
    const { body } = await this.#caller.call({
      method,
      path,
      query,
      headers: { accept: "application/json" },
    });
    return JSON.parse(new TextDecoder().decode(body));
  }
}
