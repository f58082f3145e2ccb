import type { ApiType } from "#proto";
import { openAdmin } from "../../api/admin.ts";
import { print } from "../../api/documents.ts";
import { RequestError } from "../../api/request.ts";
import type { Action } from "../../args/actions.ts";
import type { Context } from "../../command.ts";
import { exitCodes } from "../../exit-codes.ts";
import { within } from "./flags.ts";

const pollMs = 500;

/**
 * `kvorum nodes can-stop NAME`: exits with 0 only if the cluster has confirmed that it can do without the
 * node (R72).
 */
export const canStop: Action = {
  names: "node",
  flags: [within],
  run: async (context, name) => {
    const { io, values } = context;
    const endMs = io.nowMs() + values.get(within, 0);
    for (let isFirst = true; ; isFirst = false) {
      try {
        const verdict = await check(context, name);
        return print(context, verdict, () => `${name} can be stopped: ${verdict.reason}\n`);
      } catch (error) {
        if (!mayPassLater(error) || io.nowMs() >= endMs) throw error;
        if (isFirst) io.err(`waiting: ${error.message}\n`);
        await io.sleep(pollMs);
      }
    }
  },
};

function mayPassLater(error: unknown): error is RequestError {
  if (!(error instanceof RequestError)) return false;
  return error.problem.code === "blocked" || error.exitCode === exitCodes.unavailable;
}

async function check(context: Context, name: string): Promise<ApiType<"StoppableNode">> {
  const admin = openAdmin(context);
  try {
    return await admin.canStopNode(name);
  } catch (error) {
    if (!(error instanceof RequestError) || error.problem.code !== "no_such_route") throw error;
  }
  // A server of an older release knows only whether any one node may fail.
  await admin.getNode(name);
  const { nodes, reason } = (await admin.getCluster()).can_lose;
  if (nodes > 0) return { name, reason };
  throw new RequestError(exitCodes.failed, `blocked: ${name} cannot be stopped safely: ${reason}`, {
    code: "blocked",
  });
}
