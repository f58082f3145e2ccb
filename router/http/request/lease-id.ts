import { isLeaseId, type LeaseId } from "#proto";
import { Problem } from "../api/problem.ts";

/**
 * @param where - names the parameter or field in the error message
 * @throws Problem bad_parameter
 */
export function readLeaseId(text: string | undefined, where: string): LeaseId {
  if (text !== undefined && isLeaseId(text)) return text;
  throw new Problem("bad_parameter", `${where}: must be the id of a lease, a UUID in lower case`);
}
