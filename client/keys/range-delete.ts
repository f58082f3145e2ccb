import { afterPart, KvorumError } from "../base/errors.ts";
import type { Call, Labelled } from "../base/types.ts";
import { type Caller, type Reader, type Request, replyOf } from "../requests/caller.ts";
import { Deadline } from "../requests/deadline.ts";
import { type Problem, Unfinished } from "../requests/failure.ts";
import { callPage, retryPage } from "../requests/pages.ts";
import { pageLimit } from "../requests/scan.ts";
import { jsonOf } from "../requests/transport/http.ts";
import { OutsideWrites } from "../transactions/outside-writes.ts";
import { recount } from "./recount.ts";

interface Page {
  readonly deleted: number;
  readonly cursor: string | null;
  /** Present in a keyspace with key history. */
  readonly action?: string;
  readonly since?: number;
}

export interface Deleted {
  readonly deleted: number;
  readonly atLeast?: true;
}

/** The errors with which a request can fail after a part of its work. */
const accepts = ["timeout", "unavailable"] as const;

/**
 * Runs the pages of `DELETE /v1/scan`. The call's own `timeout` limits them all, and the client's each.
 * @throws KvorumError whose outcome is `unknown` if any key may have been deleted (R24)
 */
export async function deletePages(
  caller: Caller,
  request: Request,
  options: Call & Labelled,
): Promise<Deleted> {
  OutsideWrites.check(caller);
  // A server would draw another action for each attempt at the first page, and an undo needs one for all.
  const { action = `delete-${caller.seams.hex(6)}` } = options;
  const deadline = new Deadline(caller, options);
  const call = (): Call => (options.timeout === undefined ? options : deadline.call());
  const startMs = caller.seams.nowMs();
  let deleted = 0;
  let last: Page | undefined;
  /** An attempt may have deleted keys that no response has counted. */
  let isInDoubt = false;
  /** The time of the first delete. It separates this call from earlier ones with the caller's action. */
  let since: number | undefined;
  const readPage: Reader<Page> = async (response, hasOthers) => {
    const reply = await replyOf(response);
    isInDoubt ||= hasOthers();
    if (reply.status < 300) return jsonOf<Page>(reply);
    const problem = jsonOf<Problem>(reply);
    deleted += problem.deleted_at_least ?? 0;
    throw new Unfinished(problem);
  };
  try {
    do {
      const query = { ...request.query, cursor: last?.cursor ?? undefined };
      last = await retryPage(caller, options, last !== undefined, (mayBeApplied) => {
        isInDoubt ||= mayBeApplied;
        return caller.open({ ...request, query, accepts }, { ...call(), action }, readPage);
      });
      deleted += last.deleted;
      if (!isInDoubt) since = last.since;
    } while (last.cursor !== null);
  } catch (error) {
    if (!KvorumError.is(error) || (last === undefined && error.outcome !== "unknown")) throw error;
    const mayHaveHistory = last === undefined || last.action !== undefined;
    const undo = mayHaveHistory
      ? `, or, with key history, revert it with undo and the action ${JSON.stringify(action)}`
      : "";
    const progress = `deleteRange: deleted at least ${deleted} keys; repeat the call to finish it${undo}`;
    throw Object.assign(afterPart(error, progress), { deleted, action: mayHaveHistory ? action : undefined });
  }
  if (!isInDoubt) return { deleted };
  if (last.action !== undefined && (since !== undefined || options.action === undefined)) {
    const path = request.path.replace("/scan?", "/history?");
    const selection = { action, since, type: "delete", order: "key", values: false, limit: pageLimit };
    try {
      const recorded = await recount(caller.seams.nowMs() - startMs, (cursor) =>
        callPage(caller, { method: "GET", path, query: { ...selection, cursor } }, options, call),
      );
      if (recorded >= deleted) return { deleted: recorded };
    } catch {
      // The range is deleted, and only its count is uncertain.
    }
  }
  return { deleted, atLeast: true };
}
