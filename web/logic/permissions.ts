import type { Access, Grant, Scope } from "../api/types.ts";
import { visible } from "./keys.ts";

/** What the page offers to a token. The server enforces the same rules. */
export interface Permissions {
  /** Some keys. Only a token with the role `metrics` alone reads none. */
  readonly readsKeys: boolean;
  /** The status of the cluster, its shards, operations and leases. */
  readonly seesCluster: boolean;
  /** Some keys or, within the page Data, those that are shown. */
  readonly writesKeys: boolean;
  readonly revokesLeases: boolean;
  /** Previewing a plan needs this too, and so do the pages Tokens and Audit. */
  readonly changesCluster: boolean;
}

export const roles: readonly Grant["role"][] = ["metrics", "read", "backup", "write", "admin"];

/** Whether a grant of this role may name a keyspace and a prefix. */
export function isRestrictable(role: Grant["role"]): boolean {
  return role !== "metrics" && role !== "backup";
}

type Granted = Pick<Access, "grants">;

/** The grants with at least this role. */
export function grantsOf({ grants }: Granted, least: Grant["role"]): readonly Grant[] {
  return grants.filter(({ role }) => roles.indexOf(role) >= roles.indexOf(least));
}

export function permissionsOf(access: Granted): Permissions {
  const everywhere = (role: Grant["role"]): boolean =>
    grantsOf(access, role).some(({ keyspace, prefix }) => keyspace === undefined && prefix === undefined);
  return {
    readsKeys: grantsOf(access, "read").length > 0,
    seesCluster: everywhere("read"),
    writesKeys: grantsOf(access, "write").length > 0,
    revokesLeases: everywhere("write"),
    changesCluster: everywhere("admin"),
  };
}

/** Whether one grant with at least this role covers the scope's key, or else its prefix. */
export function covers(access: Granted, role: Grant["role"], { keyspace, prefix, key }: Scope): boolean {
  return grantsOf(access, role).some(
    (grant) => (grant.keyspace ?? keyspace) === keyspace && (key ?? prefix).startsWith(grant.prefix ?? ""),
  );
}

/**
 * The wanted keys if the token may list them, and otherwise those of a grant: if possible one with the wanted
 * key, or else one in that keyspace.
 */
export function listableScope(access: Granted, wanted: Scope): Scope {
  if (covers(access, "read", { keyspace: wanted.keyspace, prefix: wanted.prefix })) return wanted;
  const grants = grantsOf(access, "read");
  const near = grants.filter(({ keyspace }) => keyspace === wanted.keyspace);
  const grant = near.find(({ prefix = "" }) => wanted.key?.startsWith(prefix)) ?? near[0] ?? grants[0];
  return { ...wanted, keyspace: grant?.keyspace ?? wanted.keyspace, prefix: grant?.prefix ?? "" };
}

/** Such as `write users: app/…`. */
export function grantText({ role, keyspace, prefix }: Grant): string {
  if (keyspace === undefined) return isRestrictable(role) ? `${role} everywhere` : role;
  return `${role} ${keyspace}${prefix === undefined ? "" : `: ${visible(prefix)}…`}`;
}

/** All that the token may do, for the explanation of what it may not. */
export function grantsText({ grants }: Granted): string {
  return grants.map(grantText).join("; ");
}
