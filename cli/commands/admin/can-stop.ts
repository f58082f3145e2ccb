import { openAdmin } from "../../api/admin.ts";
import { print } from "../../api/documents.ts";
import { RequestError } from "../../api/request.ts";
import type { Action } from "../../args/actions.ts";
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
        const verdict = await openAdmin(context).canStopNode(name);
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
