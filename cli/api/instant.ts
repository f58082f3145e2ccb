/**
 * One instant of the present, for a command that copies many keys (R81).
 * @module
 */
import { asDocument, basePath } from "#proto/responses";
import type { Context } from "../command.ts";
import { CommandError, exitCodes } from "../exit-codes.ts";
import { openApi } from "./api.ts";
import { ConnectionError, RequestError } from "./request.ts";
import { serverTimeMicros } from "./server-time.ts";
import { hasCode, type SnapshotScope, withSnapshot } from "./snapshots.ts";

/** After this pause, the server's time follows every earlier write, despite its rounding and clock skew. */
const settleMs = 2_000;
/** A read this far in the future is rejected, unless a shard's clock runs ahead of the wall clock. */
const futureMicros = 4_000_000;
/** With these errors of a snapshot, no other read would succeed either. */
const finalCodes = ["unauthenticated", "forbidden", "no_such_keyspace"];

/** The query parameter that selects an instant. */
export type Instant = { readonly snapshot: string } | { readonly at: string };

export interface InstantCopy<Result> {
  /** Reads the keys. It runs a second time if its snapshot ends early and `canRestart` allows that. */
  run(instant: Instant): Promise<Result>;
  canRestart(): boolean;
}

/**
 * Runs a copy on a snapshot, or else on the key history. A snapshot comes first, because it needs neither
 * history nor clocks.
 * @throws CommandError if neither is available, or the error of the copy
 */
export async function atOneInstant<Result>(
  context: Pick<Context, "values" | "io">,
  scope: SnapshotScope,
  copy: InstantCopy<Result>,
): Promise<Result> {
  let isOpen = false;
  const use = (snapshot: string): Promise<Result> => {
    isOpen = true;
    return copy.run({ snapshot });
  };
  const shouldWait = async (): Promise<boolean> => !(await isReadable(context, scope, await now(context)));
  try {
    return await withSnapshot(context, scope, use, shouldWait);
  } catch (error) {
    if (!(error instanceof Error) || !(isOpen ? isGone(error) : isUnobtainable(error))) throw error;
    const at = copy.canRestart() ? await presentInHistory(context, scope) : undefined;
    if (at === undefined) throw withoutInstant(error, isOpen);
    context.io.err(`kvorum: ${error.message}; reading the key history instead\n`);
    return await copy.run({ at: String(at) });
  }
}

/** The copy may have translated the request's error, so only the problem identifies it. */
function isGone(error: Error): boolean {
  return "problem" in error && asDocument(error.problem)["code"] === "snapshot_gone";
}

function isUnobtainable(error: Error): boolean {
  if (!(error instanceof RequestError) || error instanceof ConnectionError) return false;
  return !finalCodes.some((code) => hasCode(error, code));
}

function withoutInstant(error: Error, wasOpen: boolean): CommandError {
  const history = wasOpen
    ? "raise snapshot_keep_bytes, or pass --at now, which needs key history"
    : "switch on key history in each keyspace, which then replaces the snapshot";
  const advice = `to copy one instant, ${history}\n  to accept a copy that may have half of a transaction, pass --inconsistent`;
  const exitCode = error instanceof CommandError ? error.exitCode : exitCodes.failed;
  return new CommandError(exitCode, `${error.message}\n  ${advice}`);
}

/** @returns a commit time after every write that was acknowledged before the call, if the history has one */
async function presentInHistory(
  context: Pick<Context, "values" | "io">,
  scope: SnapshotScope,
): Promise<number | undefined> {
  await context.io.sleep(settleMs);
  const micros = await now(context);
  if (!(await isReadable(context, scope, micros))) return undefined;
  // While a shard's clock runs ahead, as after a rebuild, the wall clock's time precedes its writes.
  const first = { ...scope, keyspaces: scope.keyspaces.slice(0, 1) };
  return (await isReadable(context, first, (await now(context)) + futureMicros)) ? undefined : micros;
}

function now(context: Pick<Context, "values" | "io">): Promise<number> {
  return serverTimeMicros(openApi(context));
}

async function isReadable(
  context: Pick<Context, "values" | "io">,
  { keyspaces, prefix }: SnapshotScope,
  micros: number,
): Promise<boolean> {
  const query = { prefix, at: String(micros), limit: "1", keys_only: "true" };
  try {
    for (const name of keyspaces)
      await openApi(context).call({ method: "GET", path: `${basePath(name)}/scan`, query });
    return true;
  } catch (error) {
    if (error instanceof RequestError && !(error instanceof ConnectionError)) return false;
    throw error;
  }
}
