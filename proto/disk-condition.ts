/**
 * Disk conditions, from least to most severe. A node with one of them leads no group that another node could
 * lead (R39).
 */
export const diskConditions = ["slow_disk", "low_space", "no_space"] as const;
export type DiskCondition = (typeof diskConditions)[number];
