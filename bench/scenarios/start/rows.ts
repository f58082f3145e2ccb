export const startRows = ["new", "restart", "splits"] as const;
export type StartRow = (typeof startRows)[number];

/** The mean rate of calls on a new cluster, and during a restart. */
export const perSecond = 1_000;
