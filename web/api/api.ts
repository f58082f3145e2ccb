import { type Admin, bytes, Kvorum, KvorumError } from "#client";
import {
  Caller,
  type CallerOptions,
  type ChangePart,
  defaultFetch,
  defaultSeams,
  escapeKey,
  type Failure,
  fromJson,
  partsHeaders,
  type Query,
  type Request,
  takeChanges,
  textOf,
} from "#client/internal";
import type { ApiType } from "#proto";
import { withoutInternal } from "../logic/conditions.ts";
import { compareNames } from "../logic/format.ts";
import { HistoryError } from "./history-error.ts";
import type {
  Access,
  Activity,
  AuditFilters,
  AuditRecord,
  ClusterEvent,
  Content,
  HistoryPage,
  Lease,
  ListedLease,
  Selection,
  SettingDescription,
  SlowRequests,
  Status,
  Top,
  UndoPage,
  Version,
  Views,
} from "./types.ts";

/** A poll is not retried, because the next one follows. This limit decides how soon an outage shows. */
const pollTimeoutMs = 4_000;
/** A page of key history can pass all versions of its keys. */
const historyTimeoutMs = 30_000;

interface HistoryCursor {
  readonly parts: ChangePart<ApiType<"Version">>[];
  earliest: number;
}

/**
 * All requests of the page. They go to the server that served it. Those about key history throw
 * `HistoryError`, and the others `KvorumError`.
 */
export class Api {
  /** For what the user does: retried, and applied at most once. */
  readonly kv: Kvorum;
  /** For what the page polls. */
  readonly poll: Admin;
  readonly #options: CallerOptions;
  readonly #caller: Caller;
  /** How far the server's clock is ahead of the browser's. */
  #skewMs = 0;

  constructor(token: string | undefined) {
    const url = new URL(".", location.href).href.replace(/\/$/, "");
    this.kv = new Kvorum({ url, token: token ?? "", batching: false });
    this.poll = new Kvorum({ url, token: token ?? "", retry: false, timeout: pollTimeoutMs }).admin;
    this.#options = {
      urls: [url],
      token: () => token,
      timeoutMs: pollTimeoutMs,
      retry: false,
      seams: defaultSeams,
      fetch: defaultFetch,
    };
    this.#caller = new Caller(this.#options);
  }

  /** The server's time, within a second. */
  nowMs(): number {
    return Date.now() + this.#skewMs;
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
      nodes: nodes.map(withoutInternal).sort((a, b) => compareNames(a.name, b.name)),
      running,
      atMs: Date.now(),
    };
  }

  activity(after: number, node: string | undefined): Promise<Activity> {
    return this.#json("/v1/activity", { after, node });
  }

  async events(query: { since: number; last: number; routine: boolean }): Promise<readonly ClusterEvent[]> {
    return (await this.#json<{ items: ClusterEvent[] }>("/v1/admin/events", query)).items;
  }

  slowRequests(): Promise<SlowRequests> {
    return this.#json("/v1/slow-requests");
  }

  async settingDescriptions(): Promise<readonly SettingDescription[]> {
    return (await this.#json<{ items: SettingDescription[] }>("/v1/setting-descriptions")).items;
  }

  views(): Promise<Views> {
    return this.#json("/v1/views");
  }

  top(limit: number): Promise<Top> {
    return this.#json("/v1/top", { limit });
  }

  audit(
    { since, until, by, type }: AuditFilters,
    cursor: string | undefined,
    limit: number,
  ): Promise<{ items: readonly AuditRecord[]; cursor: string | null }> {
    return this.#json("/v1/admin/audit", { since, until, by, type, cursor, limit });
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

  async history(
    selection: Selection,
    page: { readonly cursor?: string | undefined; readonly limit: number; readonly values: boolean },
  ): Promise<HistoryPage> {
    // The dashboard's cursor holds what is left of each part of the listing (ADR 47).
    const left: HistoryCursor =
      page.cursor === undefined ? { parts: [{}], earliest: 0 } : JSON.parse(page.cursor);
    const read = async (cursor: string | undefined, limit: number): Promise<ApiType<"History">> => {
      const request = { method: "GET", query: { ...page, cursor, limit }, headers: partsHeaders } as const;
      const response = await this.#selected<ApiType<"History">>("history", selection, request);
      left.earliest = Math.max(left.earliest, response.earliest);
      return response;
    };
    const items: Version[] = [];
    const hasMore = (): boolean => left.parts.some((part) => part.cursor !== null || part.items?.length);
    while (items.length < page.limit && hasMore())
      items.push(...(await takeChanges(left.parts, page.limit - items.length, read)).map(versionOf));
    return { items, earliest: left.earliest, cursor: hasMore() ? JSON.stringify(left) : null };
  }

  /** What a version replaced: null if the key was absent, and `unknown` if that is outside the window. */
  async contentBefore(keyspace: string, { key, type, time }: Version): Promise<Content | null | "unknown"> {
    try {
      if (type !== "expire")
        return await this.kv
          .keyspace(keyspace)
          .at("", bytes)
          .get(key, { at: time - 1 });
      // A key is absent from the end of its TTL (R76), which is before its expiry commits.
      const earlier = { keyspace, prefix: "", key, until: `${time - 1}` };
      return (await this.history(earlier, { limit: 1, values: true })).items[0]?.content ?? "unknown";
    } catch (error) {
      const { code } = error instanceof HistoryError ? error.failure : KvorumError.is(error) ? error : {};
      if (code === "compacted") return "unknown";
      throw error;
    }
  }

  /**
   * Runs one page.
   * @param action - of the undo's writes; without one, this is a dry run
   */
  undo(selection: Selection, cursor: string | undefined, action: string | undefined): Promise<UndoPage> {
    const isAll = selection.key === undefined && selection.prefix === "";
    return this.#selected("undo", selection, {
      method: "POST",
      query: { all: isAll || undefined, dry_run: action === undefined, cursor },
      headers: action === undefined ? {} : { "kvorum-action": action },
    });
  }

  async #selected<T>(
    resource: string,
    { keyspace, prefix, key, ...filters }: Selection,
    request: Omit<Request, "path">,
  ): Promise<T> {
    let failure: Failure | undefined;
    const goesOn = (last: Failure): false => {
      failure = last;
      return false;
    };
    const keys = key === undefined ? `prefix=${escapeKey(prefix)}` : `key=${escapeKey(key)}`;
    const path = `/v1/ks/${encodeURIComponent(keyspace)}/${resource}?${keys}`;
    const { body } = await new Caller({ ...this.#options, timeoutMs: historyTimeoutMs, goesOn })
      .call({ ...request, path, query: { ...filters, ...request.query } })
      .catch((error: unknown) => {
        throw failure === undefined ? error : new HistoryError(failure);
      });
    return JSON.parse(new TextDecoder().decode(body));
  }

  async #json<T>(path: string, query: Query = {}, method: Request["method"] = "GET"): Promise<T> {
    const { body, headers } = await this.#caller.call({
      method,
      path,
      query,
      headers: { accept: "application/json" },
    });
    // The header has whole seconds, and a browser's clock within that second is taken to be right.
    const aheadMs = Date.parse(headers.get("date") ?? "") - Date.now();
    if (!Number.isNaN(aheadMs)) this.#skewMs = Math.min(Math.max(0, aheadMs), aheadMs + 999);
    return JSON.parse(new TextDecoder().decode(body));
  }
}

function versionOf({
  key,
  value,
  content_type: contentType = "",
  expires,
  lease,
  ...rest
}: ApiType<"Version">): Version {
  const version = { ...rest, key: textOf(fromJson(key)) };
  if (value === undefined) return version;
  const ending = {
    ...(expires == null ? {} : { expires: new Date(expires) }),
    ...(lease === undefined ? {} : { lease }),
  };
  return { ...version, content: { value: fromJson(value), contentType, ...ending } };
}
