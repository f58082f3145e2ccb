/** The requests for a cluster's standby state, and its description. @module */
import type { ApiType } from "#proto";
import { openApi } from "../../api/api.ts";
import { RequestError } from "../../api/request.ts";
import { UsageError } from "../../args/setting.ts";
import { formatTime } from "../../args/times.ts";
import type { Context } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";

export type Status = ApiType<"Standby">;
export type Position = ApiType<"StandbyPosition">;

export const standbyPath = "/v1/admin/standby";

/** @throws CommandError, also if the server is of a release without standbys */
export async function fetchStatus(context: Context): Promise<Status> {
  try {
    return (await openApi(context).json({ method: "GET", path: standbyPath })) as Status;
  } catch (error) {
    if (!(error instanceof RequestError) || error.problem.code !== "no_such_route") throw error;
    const advice = "upgrade every node and router first";
    throw new CommandError(exitCodes.failed, `a standby needs cluster version 6: ${advice}`);
  }
}

export function sendJson(
  context: Context,
  method: "PUT" | "POST",
  path: string,
  body: object,
): Promise<unknown> {
  const headers = { "content-type": "application/json" };
  return openApi(context).json({ method, path, headers, body: JSON.stringify(body) });
}

/** Whether the same request may succeed later without the operator's help. */
export function isTransient(error: unknown): error is CommandError {
  if (error instanceof RequestError && error.problem.retryable === true) return true;
  const exitCode = error instanceof CommandError ? error.exitCode : undefined;
  return exitCode === exitCodes.unavailable || exitCode === exitCodes.unknown;
}

export function describeStatus({ state, position, lag_ms: lagMs = 0 }: Status): string {
  const { archive, time, load } = position ?? {};
  switch (state) {
    case "primary":
      return "not a standby: it accepts writes";
    case "read_only":
      return "rejects writes, and follows no archive";
    case "promoting":
      return "its promotion was interrupted, so it still rejects writes: run kvorum promote again";
    case "loading": {
      const unplanned = time === undefined ? "the latest state" : "a large transaction";
      const goal = load === undefined ? unplanned : `the state at ${formatTime(load.to)}`;
      return `loading ${goal} from archive ${archive}; its data is incomplete`;
    }
    default: {
      const lag = `${(lagMs / 1000).toFixed(1)} s behind`;
      return `following archive ${archive}, complete up to ${formatTime(time ?? 0)}, ${lag}`;
    }
  }
}

/** The state of a cluster that reports being a standby, or why it cannot be read. */
export function statusText(context: Context): Promise<string> {
  return fetchStatus(context).then(describeStatus, (error: unknown) => {
    if (error instanceof CommandError) return `rejects writes; its position is unknown: ${error.message}`;
    throw error;
  });
}

/** @param effect - completes "this …" @throws UsageError without a terminal; CommandError for a no */
export async function confirm({ io }: Context, command: string, effect: string): Promise<void> {
  const answer = await io.ask(`This ${effect}. Continue? [y/N] `);
  if (answer === undefined) throw new UsageError(`${command}: this ${effect}: confirm with --yes`);
  if (!/^y(es)?$/i.test(answer.trim())) throw new CommandError(exitCodes.failed, "nothing was changed");
}
