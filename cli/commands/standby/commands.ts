import {
  awaitArchiveEnd,
  awaitPosition,
  describeStatus,
  type Environment,
  enterStandby,
  fetchStatus,
  type Promotable,
  promoteStandby,
  raiseAbovePosition,
} from "#backup";
import { openAdmin } from "../../api/admin.ts";
import { print } from "../../api/documents.ts";
import { withoutPassword } from "../../args/parse.ts";
import { requireCommandLine, UsageError } from "../../args/setting.ts";
import { formatTime, timeResolver } from "../../args/times.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { confirm } from "../../output/confirm.ts";
import { environmentOf } from "../backup/environment.ts";
import { openArchiveStore } from "../backup/store.ts";
import { archiveSource, confirmed, drainUntil, whileLoading } from "./flags.ts";

/** `kvorum standby [enter]` */
export const standby: Run = async (context) => {
  const [action] = context.args;
  if (action !== undefined && action !== "enter")
    throw new UsageError(
      `standby: unknown action ${JSON.stringify(withoutPassword(action))}; expected enter`,
    );
  const environment = environmentOf(context);
  const status = await fetchStatus(environment.cluster);
  if (action === undefined) return print(context, status, () => `${describeStatus(status)}\n`);
  if (status.state !== "primary" && status.state !== "read_only")
    throw new CommandError(exitCodes.failed, `this cluster is a standby already: ${describeStatus(status)}`);
  const { cluster, config } = await openAdmin(context).getCluster();
  if (status.state === "primary" && !context.values.get(confirmed, false))
    await confirm(context, "standby enter", `makes cluster ${cluster} reject all writes`);
  await enterStandby(environment.cluster);
  const entered = await fetchStatus(environment.cluster);
  // The clocks of the responding node and of a shard's leader may be off in opposite directions (R25).
  const until = entered.time + 2_000 * Number(config["max_clock_skew_ms"] ?? 0);
  const lines = [
    `cluster ${cluster} rejects writes; to accept them again: kvorum promote`,
    `to switch to its standby without a loss, run there: kvorum promote --until ${formatTime(until)}`,
  ];
  return print(context, { ...entered, until }, () => `${lines.join("\n")}\n`);
};

const forceWarning = "--force does not wait for the primary or its archive, whose later writes are lost";

/** `kvorum promote` */
export const promote: Run = async (context) => {
  const { values, io } = context;
  const force = values.get(whileLoading, false);
  if (force) requireCommandLine(values, "promote", [whileLoading]);
  const environment = environmentOf(context);
  const { status, promotion } = await drain(context, environment, force);
  const { state } = status;
  const warning = force && state === "following" ? forceWarning : undefined;
  if (status.serial === 0) throw new CommandError(exitCodes.failed, "this cluster is not a standby");
  if (state === "loading" && !force) {
    const advice = "wait until the follower has finished, or accept the incomplete data with --force";
    throw new CommandError(exitCodes.failed, `the standby is ${describeStatus(status)}\n  ${advice}`);
  }
  if (state !== "primary" && state !== "promoting") {
    io.err(`standby: ${describeStatus(status)}\n`);
    if (warning !== undefined) environment.log(`warning: ${warning}`);
    if (!values.get(confirmed, false))
      await confirm(context, "promote", "makes the cluster accept writes, and it can follow no further");
  }
  if (state !== "primary") await raiseAbovePosition(environment, status);
  const promoted = await promoteStandby(environment.cluster, promotion);
  const time = promoted.position?.time;
  const data = time === undefined ? "" : `; it has every transaction of its source up to ${formatTime(time)}`;
  const what = state === "primary" ? "the cluster was promoted already" : "the cluster accepts writes";
  // The command knows more of the archive than the cluster does.
  return print(context, { ...promoted, warning }, () => `${what}${data}\n`);
};

/** Waits until the standby has reached `--until` or else, unless forced, the end of a stopped archive. */
async function drain(context: Context, environment: Environment, force: boolean): Promise<Promotable> {
  const { values, io } = context;
  const first = await fetchStatus(environment.cluster);
  const until = await timeResolver(values, async () => first.time)(drainUntil);
  if (until !== undefined) {
    const onWait = (): void => io.err(`waiting for ${formatTime(until)}: ${describeStatus(first)}\n`);
    return { status: await awaitPosition(environment, first, until, onWait), promotion: { force, until } };
  }
  if (first.state !== "following" || force) return { status: first, promotion: { force } };
  return awaitArchiveEnd(environment, first, {
    location: values.get(archiveSource),
    openStore: async (location) => (await openArchiveStore(context, location, "promotion")).store,
  });
}
