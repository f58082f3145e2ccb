import { type FieldReader, ProtocolError } from "../codec/msgpack.ts";

/**
 * A condition on a key's current revision, evaluated at apply. An absent key has revision 0.
 * - `match`: the revision must be in the list; `"any"` means that the key must exist.
 * - `noneMatch`: the revision must not be in the list; `"any"` means that the key must be absent.
 */
export interface Condition {
  readonly match?: "any" | readonly number[];
  readonly noneMatch?: "any" | readonly number[];
}

/** Maximum number of revisions in one list. */
export const conditionRevisionsMax = 256;

/** Encodes a condition as a MessagePack field; null if there is none. */
export function conditionField(condition: Condition | undefined): unknown {
  return condition === undefined ? null : [condition.match ?? null, condition.noneMatch ?? null];
}

/**
 * Reads an optional condition. Never make it stricter, because it reads existing logs.
 * @throws ProtocolError
 */
export function optionalCondition(f: FieldReader): { condition?: Condition } {
  const sides = f.optional((r) => r.list(readSide));
  if (sides === undefined) return {};
  const [match, noneMatch] = sides;
  return {
    condition: {
      ...(match === undefined ? {} : { match }),
      ...(noneMatch === undefined ? {} : { noneMatch }),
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
