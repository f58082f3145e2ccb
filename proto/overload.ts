/**
 * The limits that reject a request with `too_busy`, in path order. Clients see the names in the field
 * `rejected_by`, so none may change. docs/internals/overload.md describes each.
 */
export const overloadMechanisms = [
  "request_bodies",
  "unread_responses",
  "sharing",
  "open_streams",
  "consul_requests",
  "router_in_flight",
  "large_reads",
  "send_queue",
  "write_window",
  "compaction_debt",
  "proposed_writes",
  "lock_waits",
  "read_throttle",
  "open_dumps",
  "uncommitted_log",
  /** A replica that names no mechanism, or one that this release does not know. */
  "replica",
] as const;

export type OverloadMechanism = (typeof overloadMechanisms)[number];

/** A replica's rejection of a request for overload. */
export interface TooBusy {
  readonly kind: "too_busy";
  readonly detail: string;
  /** Absent if the replica names no mechanism, or one that this release does not know. */
  readonly rejectedBy?: OverloadMechanism;
}
