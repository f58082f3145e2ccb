import { decode, encode, FieldReader, ProtocolError } from "./codec.ts";
import { type Condition, conditionField, optionalCondition } from "./condition.ts";
import { encodedKeyBytesMax } from "./keys.ts";
import { contentTypeBytesMax } from "./value-row.ts";

/**
 * What a shard does as one, to several of its keys or in ways that a plain put does not know: a transaction, and any
 * single write with a TTL, of a number, or under an id. Decided at apply, in log order.
 */
export interface Program {
  /** All must hold for `steps`; else `otherwise` is done. */
  readonly guards: readonly Guard[];
  readonly steps: readonly Step[];
  readonly otherwise: readonly Step[];
  /**
   * Not as one, but as if the steps came one after the other: each is done or not on its own, and is a change of its own
   * for those who watch. There is nothing to choose then: no guards, and nothing otherwise.
   */
  readonly isSeries?: true;
  /**
   * As one, but a step that cannot be done keeps none of the others from it. Only where the values read are too many is
   * nothing done: what is to be told before it goes must not be lost.
   */
  readonly isLenient?: true;
}

/** Keys are encoded ones where a shard meets them. `revision: 0`: it is absent. */
export type Guard =
  | { readonly kind: "revision"; readonly key: Uint8Array; readonly revision: number }
  | { readonly kind: "value"; readonly key: Uint8Array; readonly value: Uint8Array }
  | { readonly kind: "exists"; readonly key: Uint8Array; readonly exists: boolean }
  /** The key was not written, deleted or expired, nor its TTL changed, since a `mark` step returned `revision`. */
  | { readonly kind: "unmodified"; readonly key: Uint8Array; readonly revision: number };

export type Step =
  | {
      readonly kind: "put";
      readonly key: Uint8Array;
      readonly value: Uint8Array;
      readonly contentType: string;
      /** Without it a TTL is taken away. */
      readonly ttlMs?: number;
      readonly condition?: Condition;
    }
  | { readonly kind: "get"; readonly key: Uint8Array }
  | { readonly kind: "delete"; readonly key: Uint8Array; readonly condition?: Condition }
  /** `ttlMs` only where it makes the key. */
  | { readonly kind: "increment"; readonly key: Uint8Array; readonly by: number; readonly ttlMs?: number }
  | {
      readonly kind: "touch";
      readonly key: Uint8Array;
      readonly ttlMs: number;
      readonly condition?: Condition;
    }
  /** A put that can keep the key's time, and look at the value that it replaces. */
  | {
      readonly kind: "replace";
      readonly key: Uint8Array;
      readonly value: Uint8Array;
      readonly contentType: string;
      readonly lifetime: Lifetime;
      readonly condition?: Condition;
      /** Only if the value is, or with `equal: false` is not, this one. What is absent equals nothing. */
      readonly compare?: { readonly value: Uint8Array; readonly equal: boolean };
    }
  /** Puts `value` behind the present one; makes the key, with this type, where there is none. */
  | {
      readonly kind: "append";
      readonly key: Uint8Array;
      readonly value: Uint8Array;
      readonly contentType: string;
      /** The whole may not be longer. */
      readonly valueBytesMax: number;
    }
  /**
   * Has the shard track modifications of the key, present or not, for `markKeepMs` (ADR 22). It changes nothing that a
   * reader sees. The result is `touched`, with the revision for an `unmodified` guard.
   */
  | { readonly kind: "mark"; readonly key: Uint8Array }
  /** A touch that looks at the time the key has. */
  | {
      readonly kind: "expire";
      readonly key: Uint8Array;
      readonly lifetime: Lifetime;
      /** Only if it has a time at which it goes, or only if it has none. */
      readonly ifEnding?: boolean;
      /** Only if it goes later than before, or sooner; without a time it would go last of all. */
      readonly ifMoved?: "later" | "sooner";
    };

/**
 * When a key goes: never; when it would have gone anyway; `for` so many ms from now; or `until` a time of the wall clock, ms
 * since 1970. What would be over at once is removed.
 */
export type Lifetime =
  | { readonly kind: "endless" | "kept" }
  | { readonly kind: "for" | "until"; readonly ms: number };

/** Steps and guards of one program together. */
export const programStepsMax = 1_000;
/** Ten years: what is added to a wall clock stays a safe integer, and a date. */
export const ttlMsMax = 315_360_000_000;
/** A mark lasts this long, or until its key expires. Part of the log's meaning: never change it. */
export const markKeepMs = 600_000;
/** The cluster version that introduced `mark` and `unmodified`. */
export const marksSince = 5;
/** No date is later, ms since 1970. */
export const dateMsMax = 8_640_000_000_000_000;

const tags = {
  put: 1,
  get: 2,
  delete: 3,
  increment: 4,
  touch: 5,
  replace: 6,
  append: 7,
  expire: 8,
  mark: 9,
} as const;
const lifetimeTags = { endless: 1, kept: 2, for: 3, until: 4 } as const;
const moves = ["later", "sooner"] as const;
/** `true` is the mark of a series, which earlier builds know. */
const lenientMark = 2;
const guardTags = { revision: 1, value: 2, exists: 3, unmodified: 4 } as const;

/** @param keyOf - turns the program's keys into those of the shard */
export function encodeProgram(program: Program, keyOf: (key: Uint8Array) => Uint8Array): Uint8Array {
  const fieldsOf = (step: Step): readonly unknown[] => [
    tags[step.kind],
    keyOf(step.key),
    ...stepFields(step),
  ];
  return encode([
    program.guards.map((guard) => [guardTags[guard.kind], keyOf(guard.key), guardField(guard)]),
    program.steps.map(fieldsOf),
    program.otherwise.map(fieldsOf),
    ...(program.isSeries === true ? [true] : []),
    ...(program.isLenient === true ? [lenientMark] : []),
  ]);
}

/** The cluster version from which on it may be proposed: what is below cannot read all that it holds (R11). */
export function programSince({ guards, steps, otherwise, isLenient }: Program): number {
  if ([...guards, ...steps, ...otherwise].some(({ kind }) => kind === "mark" || kind === "unmodified"))
    return marksSince;
  const isNew = [...steps, ...otherwise].some(({ kind }) => tags[kind] >= tags.replace);
  return isNew || isLenient === true ? 3 : 2;
}

/**
 * Total and strict: what can be read cannot make apply throw (R12). Never make it stricter: logs are read with it.
 * @throws ProtocolError; keys and values are views
 */
export function decodeProgram(bytes: Uint8Array): Program {
  const f = new FieldReader(decode(bytes), "program");
  const parts = { guards: f.list(readGuard), steps: f.list(readStep), otherwise: f.list(readStep) };
  const program: Program = { ...parts, ...readMark(f.any()) };
  const { length } = programKeys(program);
  if (length === 0 || length > programStepsMax) throw new ProtocolError(`program: of ${length} steps`);
  return program;
}

/** @throws ProtocolError */
function readMark(mark: unknown): Pick<Program, "isSeries" | "isLenient"> {
  if (mark == null || mark === false) return {};
  if (mark === true) return { isSeries: true };
  if (mark === lenientMark) return { isLenient: true };
  throw new ProtocolError("program: an unknown mark");
}

/** Every key that it names, in the order of its parts. */
export function programKeys({ guards, steps, otherwise }: Program): readonly Uint8Array[] {
  return [...guards, ...steps, ...otherwise].map(({ key }) => key);
}

function stepFields(step: Step): readonly unknown[] {
  switch (step.kind) {
    case "put":
      return [step.value, step.contentType, step.ttlMs ?? null, conditionField(step.condition)];
    case "delete":
      return [conditionField(step.condition)];
    case "increment":
      return [step.by, step.ttlMs ?? null];
    case "touch":
      return [step.ttlMs, conditionField(step.condition)];
    case "replace": {
      const { value, contentType, compare } = step;
      const compared = compare === undefined ? null : [compare.value, compare.equal];
      return [value, contentType, lifetimeFields(step.lifetime), conditionField(step.condition), compared];
    }
    case "append":
      return [step.value, step.contentType, step.valueBytesMax];
    case "expire":
      return [lifetimeFields(step.lifetime), step.ifEnding ?? null, step.ifMoved ?? null];
    default:
      return [];
  }
}

function guardField(guard: Guard): unknown {
  if (guard.kind === "revision" || guard.kind === "unmodified") return guard.revision;
  return guard.kind === "value" ? guard.value : guard.exists;
}

function readGuard(value: unknown): Guard {
  const f = new FieldReader(value, "guard");
  const tag = f.choice(Object.values(guardTags));
  const key = readKey(f);
  if (tag === guardTags.revision) return { kind: "revision", key, revision: f.integer() };
  if (tag === guardTags.unmodified) return { kind: "unmodified", key, revision: f.integer() };
  if (tag === guardTags.value) return { kind: "value", key, value: f.bytes() };
  return { kind: "exists", key, exists: f.boolean() };
}

function readStep(value: unknown): Step {
  const f = new FieldReader(value, "step");
  const tag = f.choice(Object.values(tags));
  const key = readKey(f);
  switch (tag) {
    case tags.put:
      return {
        kind: "put",
        key,
        value: f.bytes(),
        contentType: readType(f),
        ...ttlField(f),
        ...optionalCondition(f),
      };
    case tags.get:
      return { kind: "get", key };
    case tags.mark:
      return { kind: "mark", key };
    case tags.delete:
      return { kind: "delete", key, ...optionalCondition(f) };
    case tags.increment:
      return { kind: "increment", key, by: f.integer(Number.MIN_SAFE_INTEGER), ...ttlField(f) };
    case tags.touch:
      return { kind: "touch", key, ttlMs: readTtl(f), ...optionalCondition(f) };
    case tags.append:
      return {
        kind: "append",
        key,
        value: f.bytes(),
        contentType: readType(f),
        valueBytesMax: f.integer(),
      };
    case tags.replace:
      return {
        kind: "replace",
        key,
        value: f.bytes(),
        contentType: readType(f),
        lifetime: readLifetime(f),
        ...optionalCondition(f),
        ...compareField(f),
      };
    default:
      return { kind: "expire", key, lifetime: readLifetime(f), ...expireConditions(f) };
  }
}

function readKey(f: FieldReader): Uint8Array {
  const key = f.bytes();
  if (key.length > 0 && key.length <= encodedKeyBytesMax) return key;
  throw new ProtocolError(`program: a key of ${key.length} bytes`);
}

function readType(f: FieldReader): string {
  const type = f.text();
  if (Buffer.byteLength(type) <= contentTypeBytesMax) return type;
  throw new ProtocolError("program: the content type is too long");
}

function readTtl(f: FieldReader): number {
  const ttlMs = f.integer(1);
  if (ttlMs <= ttlMsMax) return ttlMs;
  throw new ProtocolError("program: the TTL is out of range");
}

function ttlField(f: FieldReader): { ttlMs?: number } {
  const ttlMs = f.optional(readTtl);
  return ttlMs === undefined ? {} : { ttlMs };
}

function lifetimeFields(lifetime: Lifetime): readonly unknown[] {
  const tag = lifetimeTags[lifetime.kind];
  return "ms" in lifetime ? [tag, lifetime.ms] : [tag];
}

function readLifetime(f: FieldReader): Lifetime {
  const fields = new FieldReader(f.any(), "lifetime");
  const tag = fields.choice(Object.values(lifetimeTags));
  if (tag === lifetimeTags.endless) return { kind: "endless" };
  if (tag === lifetimeTags.kept) return { kind: "kept" };
  const isSpan = tag === lifetimeTags.for;
  const ms = fields.integer(isSpan ? 1 : 0);
  if (ms > dateMsMax) throw new ProtocolError("program: a lifetime that no date ends");
  return { kind: isSpan ? "for" : "until", ms };
}

function compareField(f: FieldReader): { compare?: { value: Uint8Array; equal: boolean } } {
  const field = f.any();
  if (field == null) return {};
  const fields = new FieldReader(field, "comparison");
  return { compare: { value: fields.bytes(), equal: fields.boolean() } };
}

function expireConditions(f: FieldReader): { ifEnding?: boolean; ifMoved?: "later" | "sooner" } {
  const ifEnding = f.optional((r) => r.boolean());
  const ifMoved = f.optional((r) => r.choice(moves));
  return { ...(ifEnding === undefined ? {} : { ifEnding }), ...(ifMoved === undefined ? {} : { ifMoved }) };
}
