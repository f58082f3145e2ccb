/** The rows of the operations benchmark. @module */

export interface Row {
  readonly title: string;
  /** The mean rate of calls, which leaves two slow cores free. Without one, a turn is a single call. */
  readonly perSecond?: number;
  /** etcd if it has the operation, and otherwise a PUT on the same cluster, at the same rate. */
  readonly beside: "etcd" | "put";
}

/** In the order in which they run. Watches come late, because a shard keeps its change log after them. */
export const rowNames = [
  "get",
  "put",
  "list",
  "count",
  "delete",
  "lease",
  "lock",
  "read-txn",
  "index-put",
  "index-get",
  "index-scan",
  "snapshot",
  "watch-open",
  "watch",
  "watch-ordered",
  "live",
  "past-get",
  "history",
] as const;
export type RowName = (typeof rowNames)[number];

/** The rows of a run without `--operations`. */
export const publishedRows: readonly RowName[] = [
  "list",
  "delete",
  "lease",
  "lock",
  "index-put",
  "watch",
  "watch-ordered",
];

export const rows: Readonly<Record<RowName, Row>> = {
  get: { title: "GET", perSecond: 50, beside: "etcd" },
  put: { title: "PUT", perSecond: 50, beside: "etcd" },
  list: { title: "list 20 keys", perSecond: 20, beside: "etcd" },
  count: { title: "count 20 keys", perSecond: 20, beside: "etcd" },
  delete: { title: "delete a prefix of 3 keys", perSecond: 3, beside: "etcd" },
  lease: { title: "grant, put, revoke", perSecond: 4, beside: "etcd" },
  lock: { title: "lock, release", perSecond: 10, beside: "etcd" },
  "read-txn": { title: "transaction reading 2 keys", perSecond: 30, beside: "put" },
  "index-put": { title: "put with 2 indexes", perSecond: 6, beside: "put" },
  "index-get": { title: "get by index", perSecond: 20, beside: "put" },
  "index-scan": { title: "scan 20 by index", perSecond: 20, beside: "put" },
  snapshot: { title: "snapshot: open, list, close", perSecond: 3, beside: "put" },
  "watch-open": { title: "open 1,000 watches", beside: "etcd" },
  watch: { title: "delivery, 1,000 watches", perSecond: 20, beside: "etcd" },
  "watch-ordered": { title: "delivery, 1,000 ordered", perSecond: 20, beside: "etcd" },
  live: { title: "`live()` of 20 keys", perSecond: 8, beside: "etcd" },
  "past-get": { title: "GET of the past", perSecond: 50, beside: "etcd" },
  history: { title: "history of a key", perSecond: 20, beside: "put" },
};
