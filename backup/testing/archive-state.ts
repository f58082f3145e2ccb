import type { Archive } from "../archive/reader.ts";

/** The values of the keys of each keyspace. */
export type State = Record<string, Record<string, unknown>>;

/** Restores a small archive with text keys in memory. */
export async function stateAt(archive: Archive, at: number | "latest", only?: string): Promise<State> {
  const plan = await archive.plan(at, only);
  const spans = new Map(plan.keyspaces.map(({ span }) => [span, new Map<unknown, unknown>()]));
  for (const keyspace of plan.keyspaces) {
    for await (const lines of archive.baseLines(keyspace, only))
      for (const line of lines)
        if (line.kind === "item") spans.get(keyspace.span)?.set(line.row.key, line.row.value);
  }
  for await (const transactions of archive.changes(plan)) {
    for (const change of transactions.flatMap(({ changes }) => changes)) {
      if (change.type === "put") spans.get(change.span)?.set(change.row.key, change.row.value);
      else spans.get(change.span)?.delete(change.key);
    }
  }
  return Object.fromEntries(
    plan.keyspaces.map(({ name, span }) => [name, Object.fromEntries(spans.get(span) ?? [])]),
  );
}
