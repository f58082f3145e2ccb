import { type FieldReader, ProtocolError } from "./codec.ts";

/**
 * A condition on the present revision (absent = 0), decided at apply. Lists are alternatives.
 * `match: "any"`: must exist. `noneMatch: "any"`: must be absent; a list: must be none of these.
 */
export interface Condition {
  readonly match?: "any" | readonly number[];
  readonly noneMatch?: "any" | readonly number[];
}

/** Revisions a condition may list. */
export const conditionRevisionsMax = 256;

/** As a field of a record; null: none. */
export function conditionField(condition: Condition | undefined): unknown {
  return condition === undefined ? null : [condition.match ?? null, condition.noneMatch ?? null];
}

/** The next field, where it holds one. Never make it stricter: logs are read with it. @throws ProtocolError */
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
