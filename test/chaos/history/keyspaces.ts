/** The bank's keyspaces, by partition. */
export const keyspaceOf = { hash: "default", range: "ordered" } as const;
export const keyspaces: readonly string[] = Object.values(keyspaceOf);
