import { defaultSeams } from "#client/requests";
import { timeout } from "../args/flags.ts";
import type { Context } from "../command.ts";
import { CommandError, exitCodes } from "../exit-codes.ts";
import { type Api, openApi } from "./api.ts";
import { asDocument, type Document } from "./documents.ts";
import { RequestError } from "./request.ts";

/**
 * The TTL of a command's open snapshot. It outlasts the longest outage that the command waits for (R138), and
 * bounds how long the snapshot outlives a killed command.
 */
const keptTtlMs = 90_000;
const renewEveryMs = 5_000;
/**
 * The pauses between the tries to open a backup's snapshot. Together they outlast the snapshot of a command
 * that was killed.
 */
const openPausesMs = [200, 1_000, 2_000, 5_000, 5_000, 10_000, 10_000, 15_000, 15_000, 15_000, 15_000];

export interface SnapshotScope {
  readonly keyspaces: readonly string[];
  readonly prefix?: string | undefined;
}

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
  // The list shows a name for a snapshot whose id the shards do not store.
  const path = /^[0-9a-f]{32}$/.test(id) ? `/v1/admin/snapshots/${id}` : pathOf(id);
  return asDocument(await api.json({ method: "DELETE", path, harmless: true }));
}

/**
 * Tries again while the cluster is too busy, a shard has no leader, or no place is free, but not beyond
 * `--timeout`.
 */
async function openForBackup(
  context: Pick<Context, "values" | "io">,
  scope: SnapshotScope,
  shouldWait: () => Promise<boolean>,
): Promise<string> {
  const { io, values } = context;
  const endMs = io.nowMs() + values.get(timeout, Number.POSITIVE_INFINITY);
  const api = openApi(context);
  // The places that are reserved for backups take only whole keyspaces.
  const request = { ...scope, ttl: `${keptTtlMs}ms`, backup: (scope.prefix ?? "") === "" };
  for (let tries = 0; ; tries++) {
    try {
      return (await openSnapshot(api, request)).id;
    } catch (error) {
      const pauseMs = openPausesMs[tries];
      if (pauseMs === undefined || !isTransient(error) || io.nowMs() + pauseMs >= endMs) throw error;
      if (!(await shouldWait())) throw error;
      io.err(`kvorum: ${error.message}; retrying\n`);
      await io.sleep(pauseMs);
    }
  }
}

export function hasCode(error: unknown, code: string): boolean {
  return error instanceof RequestError && error.problem.code === code;
}

function isTransient(error: unknown): error is RequestError {
  if (!(error instanceof RequestError)) return false;
  const { exitCode } = error;
  return exitCode === exitCodes.unavailable || exitCode === exitCodes.unknown || hasCode(error, "conflict");
}

/**
 * Opens a snapshot for a backup or an export, renews it while `use` runs, and then deletes it.
 * @param shouldWait - decides whether to try again after a transient failure
 */
export async function withSnapshot<T>(
  context: Pick<Context, "values" | "io">,
  scope: SnapshotScope,
  use: (id: string) => Promise<T>,
  shouldWait: () => Promise<boolean> = async () => true,
): Promise<T> {
  const id = await openForBackup(context, scope, shouldWait);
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
