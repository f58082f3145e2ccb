/**
 * Matches URLs without fastify, for the fast path and for the frames of a multiplexed request.
 * @module
 */
import { resources, variantsOf } from "../api/resources.ts";
import { keyTarget, splitUrl, type Target } from "./target.ts";

/** Besides keys: the routes that applications call often, and whose handlers need nothing of node:http. */
const names = [
  "scan",
  "count",
  "txn",
  "batch",
  "multiplex",
  "leases",
  "lease",
  "leaseRenewal",
  "reservations",
  "routes",
  "readyz",
] as const;

export type DirectName = "key" | (typeof names)[number];

const routes = names.flatMap((name) =>
  variantsOf(resources[name]).map(({ path }) => ({
    name,
    pattern: new RegExp(`^${path.replaceAll(/\{(\w+)\}/g, "(?<$1>[^/]+)")}$`),
  })),
);

/**
 * Matches exactly as fastify does.
 * @returns undefined for the URL of any other route
 */
export function directTarget(url: string): Target | undefined {
  const target = keyTarget(url);
  if (target !== undefined) return target;
  const { path, query } = splitUrl(url);
  for (const { name, pattern } of routes) {
    const match = pattern.exec(path);
    if (match !== null) return { name, captured: { ...match.groups }, query };
  }
  return undefined;
}
