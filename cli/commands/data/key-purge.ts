import { openApi } from "../../api/api.ts";
import { asDocument } from "../../api/documents.ts";
import { pathOf } from "../../api/keys.ts";
import type { Pager } from "../../api/pager.ts";
import type { Context } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import type { KeyProgress } from "../../output/key-progress.ts";

/**
 * Erases the versions of a deleted key that its delete has left (R138).
 * @param first - the cursor in the delete's response, if it has one
 */
export async function finishPurge(
  context: Context,
  first: unknown,
  pager: Pager,
  progress: KeyProgress,
): Promise<void> {
  const api = openApi(context);
  const key = context.args[0];
  const path = pathOf(context, "scan");
  try {
    for (let cursor = first; typeof cursor === "string";) {
      progress.advance(1);
      const query = { start: key, end: `${key}\0`, purge: "true", cursor };
      const page = await pager.page((defaultTimeoutMs) =>
        api.json({ method: "DELETE", path, query, harmless: true, defaultTimeoutMs }),
      );
      cursor = asDocument(page)["cursor"];
    }
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    const remedy = "the key is deleted, but the purge is not complete: run the command again";
    throw new CommandError(exitCodes.unknown, `${error.message}\n  ${remedy}`);
  }
}
