interface Globals {
  readonly process?: { readonly env?: Readonly<Record<string, string | undefined>> };
  readonly Deno?: { readonly permissions?: { querySync?(query: object): { readonly state: string } } };
}

/** Reads an environment variable. One for which Deno would throw or prompt counts as unset. */
export function readVariable(variable: string): string | undefined {
  const { process, Deno } = globalThis as Globals;
  const permission = Deno?.permissions?.querySync?.({ name: "env", variable });
  return permission && permission.state !== "granted" ? undefined : process?.env?.[variable];
}
