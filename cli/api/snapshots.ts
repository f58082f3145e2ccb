import { defaultSeams } from "#client/defaults";
import type { Context } from "../command.ts";
import { CommandError, exitCodes } from "../exit-codes.ts";
import { type Api, openApi } from "./api.ts";
import { asDocument, type Document } from "./documents.ts";

/** The TTL of a snapshot that a command keeps open. It bounds how long the snapshot outlives a command that is killed. */
const keptTtlMs = 60_000;
const renewEveryMs = 10_000;

/** A retry may open a second snapshot, which expires unused. */
export async function openSnapshot(api: Api, scope: object): Promise<Document & { readonly id: string }> {
  const request = {
    method: "POST",
    path: "/v1/snapshots",
    harmless: true,
    body: JSON.stringify(scope),
  } as const;
  const opened = asDocument(await api.json({ ...request, headers: { "content-type": "application/json" } }));
  const { id } = opened;
  if (typeof id !== "string") throw new CommandError(exitCodes.failed, "the response has no snapshot id");
  return { ...opened, id };
}

export async function renewSnapshot(api: Api, id: string): Promise<Document> {
  return asDocument(await api.json({ method: "POST", path: `${pathOf(id)}/renew`, harmless: true }));
}

export async function deleteSnapshot(api: Api, id: string): Promise<Document> {
  return asDocument(await api.json({ method: "DELETE", path: pathOf(id), harmless: true }));
}

/** Opens a snapshot of whole keyspaces, renews it while `use` runs, and then deletes it. */
export async function withSnapshot<T>(
  context: Pick<Context, "values" | "io">,
  keyspaces: readonly string[],
  use: (id: string) => Promise<T>,
): Promise<T> {
  const { id } = await openSnapshot(openApi(context), { keyspaces, ttl: `${keptTtlMs}ms` });
  // A failed renewal is repeated in time, and a snapshot that is gone fails the next read.
  const renewLater = (): (() => void) =>
    defaultSeams.after(renewEveryMs, () => {
      cancel = renewLater();
      renewSnapshot(openApi(context), id).catch(() => {});
    });
  let cancel = renewLater();
  try {
    return await use(id);
  } finally {
    cancel();
    await deleteSnapshot(openApi(context), id).catch(() => {});
  }
}

function pathOf(id: string): string {
  return `/v1/snapshots/${encodeURIComponent(id)}`;
}
