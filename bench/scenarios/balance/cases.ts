/** `join`: three nodes join three. `shift`: the load of six nodes shifts to the shards of one copyset. */
export const balanceCases = ["join-list", "join-put", "shift-list", "shift-put"] as const;
export type BalanceCase = (typeof balanceCases)[number];

export const tenants = 2_400;
export const keysPerTenant = 25;

export function tenantPrefix(tenant: number): string {
  return `tenant/${String(tenant).padStart(4, "0")}/`;
}
