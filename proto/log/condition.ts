import { type FieldReader, ProtocolError } from "../codec/msgpack.ts";

/**
 * A condition on a key's current revision, evaluated at apply. An absent key has revision 0.
 * - `match`: the revision must be in the list; `"any"` means that the key must exist.
 * - `noneMatch`: the revision must not be in the list; `"any"` means that the key must be absent.
 * - `latestChangeMicros`: key history must have a change of the key with this commit time, and after it
 *   nothing but an expiry (R78). Unlike a revision, it detects a new TTL, and a put that was deleted again.
 *   The compact encoding has no room for it.
 */
export interface Condition {
  readonly match?: "any" | readonly number[];
  readonly noneMatch?: "any" | readonly number[];
  readonly latestChangeMicros?: number;
}

/** Maximum number of revisions in one list. */
export const conditionRevisionsMax = 256;

/** Encodes a condition as a MessagePack field; null if there is none. */
export function conditionField(condition: Condition | undefined): unknown {
  if (condition === undefined) return null;
  const { match = null, noneMatch = null, latestChangeMicros } = condition;
  // No release accepts a number in this list, so no existing log has one.
  return latestChangeMicros === undefined ? [match, noneMatch] : [match, noneMatch, latestChangeMicros];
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
  const latest = fields[2];
  const isTime = typeof latest === "number" && Number.isSafeInteger(latest) && latest >= 0;
  const [match, noneMatch] = (isTime ? fields.slice(0, 2) : fields).map(readSide);
  return {
    condition: {
      ...(match === undefined ? {} : { match }),
      ...(noneMatch === undefined ? {} : { noneMatch }),
      ...(isTime ? { latestChangeMicros: latest } : {}),
    },
  };
}

function readSide(raw: unknown): "any" | number[] | undefined {
  if (raw == null) return undefined;
  if (raw === "any") return "any";
  const isList = Array.isArray(raw) && raw.length <= conditionRevisionsMax;
  if (isList && raw.every((r) => Number.isSafeInteger(r) && r >= 0)) return raw;
  throw new ProtocolError("condition: expected a short list of revisions or 'any'");
}
