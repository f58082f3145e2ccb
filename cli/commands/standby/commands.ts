import { openApi } from "../../api/api.ts";
import { fetchAll, fetchOne, print } from "../../api/documents.ts";
import { withSnapshot } from "../../api/snapshots.ts";
import { UsageError } from "../../args/setting.ts";
import { formatTime, timeResolver } from "../../args/times.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { confirmed, drainUntil, whileLoading } from "./flags.ts";
import {
  confirm,
  describeStatus,
  fetchStatus,
  isTransient,
  type Status,
  sendJson,
  standbyPath,
} from "./state.ts";

const pollMs = 250;
/** A change waits up to five seconds for a router that has just stopped, which outlasts one request. */
const triesMax = 4;
const snapshotKeyspacesMax = 256;

/** `kvorum standby [enter]` */
export const standby: Run = async (context) => {
  const [action] = context.args;
  if (action !== undefined && action !== "enter")
    throw new UsageError(`standby: unknown action ${JSON.stringify(action)}; expected enter`);
  const status = await fetchStatus(context);
  if (action === undefined) return print(context, status, () => `${describeStatus(status)}\n`);
  if (status.state !== "primary" && status.state !== "read_only")
    throw new CommandError(exitCodes.failed, `this cluster is a standby already: ${describeStatus(status)}`);
  const { cluster, config } = await fetchOne<"Cluster">(context, "/v1/admin/cluster");
  if (status.state === "primary" && !context.values.get(confirmed, false))
    await confirm(context, "standby enter", `makes cluster ${cluster} reject all writes`);
  await change(context, "PUT", standbyPath, {});
  await awaitWritesInFlight(context);
  const entered = await fetchStatus(context);
  // The clocks of the responding node and of a shard's leader may be off in opposite directions (R25).
  const until = entered.time + 2_000 * Number(config?.["max_clock_skew_ms"] ?? 0);
  const lines = [
    `cluster ${cluster} rejects writes; to accept them again: kvorum promote`,
    `to switch to its standby without a loss, run there: kvorum promote --until ${formatTime(until)}`,
  ];
  return print(context, { ...entered, until }, () => `${lines.join("\n")}\n`);
};

/** The barrier of a snapshot passes only after every write that a shard has accepted is applied (R54). */
async function awaitWritesInFlight(context: Context): Promise<void> {
  const keyspaces = await fetchAll<"Keyspace">(openApi(context), "/v1/admin/keyspaces");
  const names = keyspaces.map(({ name = "" }) => name);
  try {
    while (names.length > 0)
      await withSnapshot(context, names.splice(0, snapshotKeyspacesMax), async () => {});
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    const what = "the cluster rejects writes, but earlier ones may still be in flight: repeat the command";
    throw new CommandError(exitCodes.unknown, `${error.message}\n  ${what}`);
  }
}

/** `kvorum promote` */
export const promote: Run = async (context) => {
  const { values, io } = context;
  const force = values.get(whileLoading, false);
  if (force && values.source(whileLoading) !== "flag")
    throw new UsageError("promote: --force is valid only on the command line");
  const status = await drain(context, await fetchStatus(context));
  const { state } = status;
  if (status.serial === 0) throw new CommandError(exitCodes.failed, "this cluster is not a standby");
  if (state === "loading" && !force) {
    const advice = "wait until the follower has finished, or accept the incomplete data with --force";
    throw new CommandError(exitCodes.failed, `the standby is ${describeStatus(status)}\n  ${advice}`);
  }
  if (state !== "primary" && state !== "promoting") {
    io.err(`standby: ${describeStatus(status)}\n`);
    if (!values.get(confirmed, false))
      await confirm(context, "promote", "makes the cluster accept writes, and it can follow no further");
  }
  const promoted = await change(context, "POST", "/v1/admin/promote", force ? { force } : {});
  const time = promoted.position?.time;
  const data = time === undefined ? "" : `; it has every transaction of its source up to ${formatTime(time)}`;
  const what = state === "primary" ? "the cluster was promoted already" : "the cluster accepts writes";
  return print(context, promoted, () => `${what}${data}\n`);
};

/** Waits until the standby has reached `--until`. */
async function drain(context: Context, first: Status): Promise<Status> {
  const untilMicros = await timeResolver(context.values, async () => first.time)(drainUntil);
  if (untilMicros === undefined) return first;
  for (let status = first; ; status = await fetchStatus(context)) {
    const { state, position } = status;
    const isWhole = state !== "loading" && state !== "read_only";
    if (isWhole && (position?.time ?? 0) >= untilMicros) return status;
    if (state !== "loading" && state !== "following")
      throw new CommandError(exitCodes.failed, `the cluster follows no archive, so it cannot reach --until`);
    if (status === first)
      context.io.err(`waiting for ${formatTime(untilMicros)}: ${describeStatus(status)}\n`);
    await context.io.sleep(pollMs);
  }
}

/** Sends a request that is safe to repeat. */
async function change(context: Context, method: "PUT" | "POST", path: string, body: object): Promise<Status> {
  let inDoubt: CommandError | undefined;
  for (let tries = 1; ; tries++) {
    try {
      return (await sendJson(context, method, path, body)) as Status;
    } catch (error) {
      if (!isTransient(error)) throw error;
      if (error.exitCode === exitCodes.unknown) inDoubt = error;
      const { exitCode, message } = inDoubt ?? error;
      if (tries === triesMax) throw new CommandError(exitCode, `${message}\n  repeat the command to finish`);
    }
  }
}
