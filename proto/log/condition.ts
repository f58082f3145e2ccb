import { type FieldReader, ProtocolError } from "../codec/msgpack.ts";

/**
 * A condition on a key's current revision, evaluated at apply. An absent key has revision 0.
 * - `match`: the revision must be in the list; `"any"` means that the key must exist.
 * - `noneMatch`: the revision must not be in the list; `"any"` means that the key must be absent.
 * - `latestChangeMicros`: key history must have a change of the key with this commit time, and after it
 *   nothing but an expiry (R78). Unlike a revision, it detects a new TTL, and a put that was deleted again.
 *   The compact encoding has no room for it.
 * - `latestRevision`: the key's revision after that change. While the key has it, no put has followed, so the
 *   version log is not read. It never changes the result.
 */
export interface Condition {
  readonly match?: "any" | readonly number[];
  readonly noneMatch?: "any" | readonly number[];
  readonly latestChangeMicros?: number;
  readonly latestRevision?: number;
}

/** Maximum number of revisions in one list. */
export const conditionRevisionsMax = 256;

/** Encodes a condition as a MessagePack field; null if there is none. */
export function conditionField(condition: Condition | undefined): unknown {
  if (condition === undefined) return null;
  const { match = null, noneMatch = null, latestChangeMicros, latestRevision } = condition;
  if (latestChangeMicros === undefined) return [match, noneMatch];
  // No release before cluster version 6 accepts a number in this list, so no log of theirs has one.
  return [match, noneMatch, latestChangeMicros, ...(latestRevision === undefined ? [] : [latestRevision])];
}

/**
 * Reads an optional condition. Never make it stricter, because it reads existing logs.
 * @throws ProtocolError
 */
export function optionalCondition(f: FieldReader): { condition?: Condition } {
  const fields = f.optional((r) => r.list((raw) => raw));
  if (fields === undefined) return {};
  // `if_revision` has this form, and so has every key that a restore loads.
  const only = fields.length === 2 && fields[1] === null ? readSide(fields[0]) : undefined;
  if (only !== undefined) return { condition: { match: only } };
  const [, , latest, latestRevision] = fields;
  const isTime = isUnsigned(latest);
  const [match, noneMatch] = (isTime ? fields.slice(0, 2) : fields).map(readSide);
  return {
    condition: {
      ...(match === undefined ? {} : { match }),
      ...(noneMatch === undefined ? {} : { noneMatch }),
      ...(isTime ? { latestChangeMicros: latest } : {}),
      ...(isTime && isUnsigned(latestRevision) ? { latestRevision } : {}),
    },
  };
}

function isUnsigned(raw: unknown): raw is number {
  return typeof raw === "number" && Number.isSafeInteger(raw) && raw >= 0;
}

function readSide(raw: unknown): "any" | number[] | undefined {
  if (raw == null) return undefined;
  if (raw === "any") return "any";
  const isList = Array.isArray(raw) && raw.length <= conditionRevisionsMax;
  if (isList && raw.every(isUnsigned)) return raw;
  throw new ProtocolError("condition: expected a short list of revisions or 'any'");
}
