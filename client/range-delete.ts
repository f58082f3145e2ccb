import { afterPart, KvorumError } from "./base/errors.ts";
import type { Call } from "./base/types.ts";
import { Deadline } from "./callbacks/deadline.ts";
import type { Caller, Request } from "./calls/caller.ts";
import { callJson } from "./calls/space.ts";

interface Page {
  readonly deleted: number;
  readonly cursor: string | null;
  /** Present in a keyspace with key history. */
  readonly action?: string;
}

/**
 * Runs the pages of `DELETE /v1/scan` within one timeout.
 * @throws KvorumError whose outcome is `unknown` after the first page (R24)
 */
export async function deletePages(
  caller: Caller,
  request: Request,
  options: Call,
): Promise<{ readonly deleted: number }> {
  const deadline = new Deadline(caller, options);
  let deleted = 0;
  let last: Page | undefined;
  try {
    do {
      const query = { ...request.query, cursor: last?.cursor ?? undefined };
      last = await callJson<Page>(caller, { ...request, query }, deadline.call());
      deleted += last.deleted;
    } while (last.cursor !== null);
    return { deleted };
  } catch (error) {
    if (last === undefined || !KvorumError.is(error)) throw error;
    const { action } = last;
    const undo =
      action === undefined ? "" : `, or revert it with undo and the action ${JSON.stringify(action)}`;
    const progress = `deleteRange: deleted at least ${deleted} keys; repeat the call to finish it${undo}`;
    throw Object.assign(afterPart(error, progress), { deleted, action });
  }
}
