import type { IncomingHttpHeaders } from "node:http";
import type { Work } from "#router/routing";
import { resources } from "../api/resources.ts";
import type { RouteName, Target } from "../request/target.ts";

/** How a request passes its principal's account. One that is `exempt` is neither limited nor counted. */
export type Metering = "data" | "renewal" | "exempt";

const exceptions: Readonly<Record<string, Metering>> = {
  // Each request inside is admitted by itself.
  multiplex: "exempt",
  leaseRenewal: "renewal",
  snapshotRenewal: "renewal",
  consulSessionRenew: "renewal",
  // The health checks of the compatibility APIs.
  consulStatus: "exempt",
  consulAgent: "exempt",
  raftStatus: "exempt",
  riotAdmin: "exempt",
};

const workOfRoute: Readonly<Record<string, Work>> = {
  batch: "operations",
  count: "scan",
  txn: "operations",
  consulTxn: "operations",
  backup: "range",
  history: "range",
  undo: "range",
  snapshots: "range",
  watch: "range",
};

/** What a request costs, for the sharing of an overloaded process. */
export function workOf({ name, compatRoute }: RouteName, method: string): Work {
  const isRead = method === "GET" || method === "HEAD";
  if (name === "key") return isRead ? "read" : "write";
  if (name === "scan") return isRead ? "scan" : "range";
  return workOfRoute[name ?? compatRoute ?? ""] ?? (isRead ? "read" : "write");
}

const touches = /(?:^|&)touch=true(?:&|$)/;

/** Pages and the admin API are exempt: an operator needs them most when the node is overloaded. */
export function meteringOf(
  { name, compatRoute, query }: Target,
  method: string,
  headers: IncomingHttpHeaders,
): Metering {
  if (method === "OPTIONS") return "exempt";
  // The client's locks are renewed by a conditional touch.
  if (name === "key")
    return method === "POST" && headers["if-match"] && touches.test(query) ? "renewal" : "data";
  if (name === undefined) return compatRoute === undefined ? "exempt" : (exceptions[compatRoute] ?? "data");
  const { kind, path } = resources[name];
  return kind !== "data" || path.startsWith("/v1/admin/") ? "exempt" : (exceptions[name] ?? "data");
}
