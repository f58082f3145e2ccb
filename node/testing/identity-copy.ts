/**
 * The handling of the file `identity`, for drills that open a data directory without a node.
 * @module
 */
export { type Member, putIdentity } from "../identity/identity.ts";
export { copyIdentity, readCopiedIdentity } from "../server/identity-file.ts";
