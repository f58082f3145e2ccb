import { type Attribution, attributionBytesMax, isAttributionText } from "#proto";
import { Problem } from "../api/problem.ts";
import type { Exchange } from "../server/exchange.ts";

/**
 * The author and the action of a write: its token's name, and the header `Kvorum-Action`.
 * @returns undefined if it has neither
 * @throws Problem bad_parameter
 */
export function readAttribution({ permissions, headers }: Exchange): Attribution | undefined {
  const action = headers["kvorum-action"];
  if (action === undefined) return permissions.attribution;
  if (typeof action === "string" && action !== "" && isAttributionText(action))
    return { by: permissions.attribution?.by ?? "", action };
  throw new Problem(
    "bad_parameter",
    `header Kvorum-Action: must be 1 to ${attributionBytesMax} visible ASCII characters`,
  );
}
