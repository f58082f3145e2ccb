import { afterPart, KvorumError } from "../base/errors.ts";
import type { Call, Labelled } from "../base/types.ts";
import { type Caller, type Request, replyOf } from "../requests/caller.ts";
import { Deadline } from "../requests/deadline.ts";
import { type Problem, Unfinished } from "../requests/failure.ts";
import { type HttpResponse, jsonOf } from "../requests/transport/http.ts";
import { OutsideWrites } from "../transactions/outside-writes.ts";

interface Page {
  readonly deleted: number;
  readonly cursor: string | null;
  /** Present in a keyspace with key history. */
  readonly action?: string;
}

/** The errors with which a request can fail after a part of its work. */
const accepts = ["timeout", "unavailable"] as const;

/**
 * Runs the pages of `DELETE /v1/scan` within one timeout.
 * @throws KvorumError whose outcome is `unknown` if any key may have been deleted (R24)
 */
export async function deletePages(
  caller: Caller,
  request: Request,
  options: Call & Labelled,
): Promise<{ readonly deleted: number }> {
  OutsideWrites.check(caller);
  // A server would draw another action for each attempt at the first page, and an undo needs one for all.
  const { action = `delete-${caller.seams.hex(6)}` } = options;
  const deadline = new Deadline(caller, options);
  let deleted = 0;
  let last: Page | undefined;
  async function readPage(response: HttpResponse): Promise<Page> {
    const reply = await replyOf(response);
    if (reply.status < 300) return jsonOf<Page>(reply);
    const problem = jsonOf<Problem>(reply);
    deleted += problem.deleted_at_least ?? 0;
    throw new Unfinished(problem);
  }
  try {
    do {
      const query = { ...request.query, cursor: last?.cursor ?? undefined };
      last = await caller.open({ ...request, query, accepts }, { ...deadline.call(), action }, readPage);
      deleted += last.deleted;
    } while (last.cursor !== null);
    return { deleted };
  } catch (error) {
    if (!KvorumError.is(error) || (last === undefined && error.outcome !== "unknown")) throw error;
    const mayHaveHistory = last === undefined || last.action !== undefined;
    const undo = mayHaveHistory
      ? `, or, with key history, revert it with undo and the action ${JSON.stringify(action)}`
      : "";
    const progress = `deleteRange: deleted at least ${deleted} keys; repeat the call to finish it${undo}`;
    throw Object.assign(afterPart(error, progress), { deleted, action: mayHaveHistory ? action : undefined });
  }
}
