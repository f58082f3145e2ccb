/** `replace` decommissions a running node. `repair` rebuilds a killed one. */
export const replaceCases = ["replace", "repair"] as const;
export type ReplaceCase = (typeof replaceCases)[number];
