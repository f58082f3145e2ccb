/** A write's condition on the revision it finds (0: absent), as the data API has it. */
export interface HistoryCondition {
  readonly match?: "any" | readonly number[];
  readonly noneMatch?: "any" | readonly number[];
}

/**
 * What is asked of one key. Values of puts are unique in a run, so that a read names the write it saw. Counters have
 * keys of their own.
 */
export type KeyCall =
  | {
      readonly kind: "put";
      readonly value: string;
      readonly ttlMs?: number;
      /** The key keeps the TTL that it has. */
      readonly keepsTtl?: true;
      readonly condition?: HistoryCondition;
    }
  | { readonly kind: "delete"; readonly condition?: HistoryCondition }
  /** `ttlMs` only where it makes the key. */
  | { readonly kind: "increment"; readonly by: number; readonly ttlMs?: number }
  | { readonly kind: "touch"; readonly ttlMs: number }
  | { readonly kind: "get" };

/** All or nothing. Each key is there once. Where the guard does not hold, the keys are read instead. */
export interface Transaction {
  readonly kind: "transaction";
  /** 0: the key is absent. */
  readonly guard?: { readonly key: string; readonly revision: number };
  readonly parts: readonly { readonly key: string; readonly call: KeyCall }[];
}

/** What a client asked for. */
export type Call =
  | KeyCall
  | Transaction
  /** Of the leader under its lease: linearizable too (R17). */
  | { readonly kind: "leaderGet" }
  /** Any replica may answer. `minRevision`: the answer must not be older than that revision of the shard. */
  | { readonly kind: "staleGet"; readonly minRevision?: number; readonly maxStalenessMs?: number };

/** What one key had to say. `expiresMs`: when its TTL ends, wall clock in ms since 1970. */
export type KeyAnswer =
  | { readonly kind: "put"; readonly revision: number }
  | { readonly kind: "deleted"; readonly deleted: boolean; readonly revision: number }
  | {
      readonly kind: "counted";
      readonly value: number;
      readonly revision: number;
      readonly expiresMs?: number;
    }
  /** The value's own revision: a touch gives none. */
  | { readonly kind: "touched"; readonly revision: number; readonly expiresMs?: number }
  /** `revision`: the present one, 0 when absent. */
  | { readonly kind: "conditionFailed"; readonly revision: number }
  | {
      readonly kind: "found";
      readonly revision: number;
      readonly value: string;
      readonly expiresMs?: number;
      readonly stalenessMs?: number;
    }
  | { readonly kind: "absent"; readonly stalenessMs?: number };

/**
 * What the client was told. `unknown`: it may have taken effect, may yet at any later time, or never.
 * `notApplied`: it has not and never will (R24). `noAnswer`: a read that failed, of no further interest.
 */
export type Answer =
  | KeyAnswer
  /** A transaction's, one for each part. `held`: whether its guard did. */
  | { readonly kind: "ran"; readonly held: boolean; readonly answers: readonly KeyAnswer[] }
  /** Nothing was done, because of what this part met. */
  | { readonly kind: "stopped"; readonly part: number; readonly answer: KeyAnswer }
  /** A delete's, of all keys of a range: at one moment meanwhile this one went, or was absent. */
  | { readonly kind: "cleared" }
  | { readonly kind: "notApplied" }
  | { readonly kind: "unknown" }
  | { readonly kind: "noAnswer" };

/** A moment of a run: virtual ms, and the order of events within the same ms. */
export interface Moment {
  readonly ms: number;
  readonly order: number;
}

/** One call with its answer. `returned` is absent while it runs; what never returned counts as unknown. */
export interface Operation {
  readonly id: number;
  readonly client: string;
  readonly key: string;
  readonly call: Call;
  readonly called: Moment;
  returned?: Moment;
  answer?: Answer;
}

/** Records what clients asked for and were told, in order. */
export class History {
  readonly operations: Operation[] = [];
  readonly #byRegister = new Map<string, Operation[]>();
  #order = 0;

  /** @param key - of a transaction: any of its keys */
  begin(client: string, key: string, call: Call, nowMs: number): Operation {
    return this.beginAt(this.moment(nowMs), client, key, call);
  }

  /** For one that stands for a part of something that began then. */
  beginAt(called: Moment, client: string, key: string, call: Call): Operation {
    const operation: Operation = { id: this.operations.length, client, key, call, called };
    this.operations.push(operation);
    const register = registerOf(key);
    const others = this.#byRegister.get(register);
    if (others === undefined) this.#byRegister.set(register, [operation]);
    else others.push(operation);
    return operation;
  }

  end(operation: Operation, answer: Answer, nowMs: number): void {
    operation.answer = answer;
    operation.returned = this.moment(nowMs);
  }

  moment(nowMs: number): Moment {
    return { ms: nowMs, order: this.#order++ };
  }

  /** What is checked on its own: a key, or all keys with one `{tag}`, since transactions join them. */
  get registers(): readonly string[] {
    return [...this.#byRegister.keys()];
  }

  of(register: string): readonly Operation[] {
    return this.#byRegister.get(register) ?? [];
  }
}

function registerOf(key: string): string {
  return /\{.+?\}/.exec(key)?.[0] ?? key;
}

export type ReadCall = Extract<Call, { kind: "get" | "leaderGet" | "staleGet" }>;
export type WriteCall = Exclude<Call, ReadCall>;

export function isRead(call: Call): call is ReadCall {
  return call.kind === "get" || call.kind === "leaderGet" || call.kind === "staleGet";
}

/** Whether it says what became of the call. */
export function isCertain({ kind }: Answer): boolean {
  return kind !== "unknown" && kind !== "noAnswer" && kind !== "notApplied";
}

/** Revisions that a write was given, ascending. */
export function assignedRevisions(answer: Answer | undefined): readonly number[] {
  switch (answer?.kind) {
    case "put":
    case "deleted":
    case "counted":
      return [answer.revision];
    case "ran":
      return answer.answers.flatMap(assignedRevisions);
    default:
      return [];
  }
}

/** Does `condition` hold where the present revision is `revision` (0: absent)? */
export function conditionHolds(condition: HistoryCondition | undefined, revision: number): boolean {
  if (condition === undefined) return true;
  const { match, noneMatch } = condition;
  if (match === "any" ? revision === 0 : match !== undefined && !match.includes(revision)) return false;
  return noneMatch === "any" ? revision === 0 : noneMatch === undefined || !noneMatch.includes(revision);
}

/** One line for people: `#12 c3 put k1="…" if match 17 → revision 18 [120.5…133.0]`. */
export function describeOperation(o: Operation): string {
  const span = `[${o.called.ms.toFixed(2)}…${o.returned === undefined ? "" : o.returned.ms.toFixed(2)}]`;
  return `#${o.id} ${o.client} ${describeCall(o.key, o.call)} → ${describeAnswer(o.answer)} ${span}`;
}

function describeCall(key: string, call: Call): string {
  switch (call.kind) {
    case "put":
      return `put ${key}=${call.value}${describeTtl(call.ttlMs)}${describeCondition(call.condition)}`;
    case "delete":
      return `delete ${key}${describeCondition(call.condition)}`;
    case "increment":
      return `add ${call.by} to ${key}${describeTtl(call.ttlMs)}`;
    case "touch":
      return `touch ${key}${describeTtl(call.ttlMs)}`;
    case "get":
      return `get ${key}`;
    case "leaderGet":
      return `leader get ${key}`;
    case "staleGet":
      return `stale get ${key}${call.minRevision === undefined ? "" : ` min revision ${call.minRevision}`}`;
    default: {
      const { guard, parts } = call;
      const condition = guard === undefined ? "" : ` if ${guard.key} is at ${guard.revision}`;
      return `${parts.map((part) => describeCall(part.key, part.call)).join(" and ")}${condition}`;
    }
  }
}

function describeTtl(ttlMs: number | undefined): string {
  return ttlMs === undefined ? "" : ` for ${ttlMs} ms`;
}

function describeCondition(condition: HistoryCondition | undefined): string {
  return condition === undefined ? "" : ` if ${JSON.stringify(condition)}`;
}

function describeAnswer(answer: Answer | undefined): string {
  if (answer === undefined) return "(none)";
  switch (answer.kind) {
    case "put":
      return `revision ${answer.revision}`;
    case "deleted":
      return `${answer.deleted ? "deleted" : "was absent"}, revision ${answer.revision}`;
    case "counted":
      return `${answer.value} of revision ${answer.revision}${describeExpiry(answer.expiresMs)}`;
    case "touched":
      return `revision ${answer.revision}${describeExpiry(answer.expiresMs)}`;
    case "conditionFailed":
      return `condition failed, present ${answer.revision}`;
    case "found": {
      const { value, revision, expiresMs, stalenessMs } = answer;
      return `${value} of revision ${revision}${describeExpiry(expiresMs)}${describeStaleness(stalenessMs)}`;
    }
    case "absent":
      return `absent${describeStaleness(answer.stalenessMs)}`;
    case "ran":
      return `${answer.held ? "" : "guard failed, "}${answer.answers.map(describeAnswer).join(" and ")}`;
    case "stopped":
      return `nothing, part ${answer.part}: ${describeAnswer(answer.answer)}`;
    default:
      return answer.kind;
  }
}

function describeExpiry(expiresMs: number | undefined): string {
  return expiresMs === undefined ? "" : ` until ${expiresMs}`;
}

function describeStaleness(stalenessMs: number | undefined): string {
  return stalenessMs === undefined ? "" : ` at most ${stalenessMs.toFixed(1)} ms old`;
}
