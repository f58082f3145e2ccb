/** A precondition on a key's current revision (0 if absent), as in the data API. */
export interface HistoryCondition {
  readonly match?: "any" | readonly number[];
  readonly noneMatch?: "any" | readonly number[];
}

/**
 * An operation on one key. Put values are unique within a run, so a read identifies the write that it saw.
 * Counters use separate keys.
 */
export type KeyCall =
  | {
      readonly kind: "put";
      readonly value: string;
      readonly ttlMs?: number | undefined;
      /** The key keeps its current TTL. */
      readonly keepsTtl?: true;
      readonly condition?: HistoryCondition | undefined;
    }
  | { readonly kind: "delete"; readonly condition?: HistoryCondition | undefined }
  /** `ttlMs` applies only if the increment creates the key. */
  | { readonly kind: "increment"; readonly by: number; readonly ttlMs?: number | undefined }
  | { readonly kind: "touch"; readonly ttlMs: number; readonly condition?: HistoryCondition | undefined }
  | { readonly kind: "get" };

/** An atomic transaction in which each key occurs once. If the condition fails, the keys are read instead. */
export interface Transaction {
  readonly kind: "transaction";
  /** Revision 0 requires the key to be absent. */
  readonly condition?: { readonly key: string; readonly revision: number };
  readonly parts: readonly { readonly key: string; readonly call: KeyCall }[];
}

/** A client's request. */
export type Call =
  | KeyCall
  | Transaction
  /** A read under the leader's lease. It is linearizable too (R17). */
  | { readonly kind: "leaderGet" }
  /** A read from any replica. The result must not be older than revision `minRevision` of the shard. */
  | { readonly kind: "staleGet"; readonly minRevision?: number; readonly maxStalenessMs?: number };

/** The response for one key. `expiresMs` is the key's expiry time in ms since the Unix epoch. */
export type KeyResponse =
  | { readonly kind: "put"; readonly revision: number }
  | { readonly kind: "deleted"; readonly deleted: boolean; readonly revision: number }
  | {
      readonly kind: "counted";
      readonly value: number;
      readonly revision: number;
      readonly expiresMs?: number;
    }
  /** `revision` is that of the existing value: a touch assigns no new one. */
  | { readonly kind: "touched"; readonly revision: number; readonly expiresMs?: number }
  /** `revision` is the current revision, or 0 if the key is absent. */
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
 * The response that a client received.
 * - `unknown`: the write may have taken effect, may do so at any later time, or may never do so.
 * - `notApplied`: the write has not taken effect and never will (R24).
 * - `noResponse`: a read failed. The checker ignores it.
 */
export type CallResponse =
  | KeyResponse
  /** A transaction was applied, with one response per part. `held` is true if its condition held. */
  | { readonly kind: "applied"; readonly held: boolean; readonly responses: readonly KeyResponse[] }
  /** A transaction was aborted without effect because this part failed. */
  | { readonly kind: "stopped"; readonly part: number; readonly cause: KeyResponse }
  /** A range delete covered this key: at some point during the call, the key was deleted or was absent. */
  | { readonly kind: "cleared" }
  | { readonly kind: "notApplied" }
  | { readonly kind: "unknown" }
  | { readonly kind: "noResponse" };

/** A point in a run: virtual ms, and the order of events within that ms. */
export interface Moment {
  readonly ms: number;
  readonly order: number;
}

/**
 * A call and its response. `returned` is unset while the call is in flight; a call that never returns is
 * `unknown`.
 */
export interface Operation {
  readonly id: number;
  readonly client: string;
  readonly key: string;
  readonly call: Call;
  readonly called: Moment;
  returned?: Moment;
  response?: CallResponse;
}

/** Records clients' calls and responses in order. */
export class History {
  readonly operations: Operation[] = [];
  readonly #byRegister = new Map<string, Operation[]>();
  #order = 0;

  /** @param key - for a transaction, any of its keys */
  begin(client: string, key: string, call: Call, nowMs: number): Operation {
    return this.beginAt(this.moment(nowMs), client, key, call);
  }

  /** Records a per-key operation that is part of a larger call, such as a scan, that started at `called`. */
  beginAt(called: Moment, client: string, key: string, call: Call): Operation {
    const operation: Operation = { id: this.operations.length, client, key, call, called };
    this.operations.push(operation);
    const register = registerOf(key);
    const others = this.#byRegister.get(register);
    if (others === undefined) this.#byRegister.set(register, [operation]);
    else others.push(operation);
    return operation;
  }

  end(operation: Operation, response: CallResponse, nowMs: number): void {
    operation.response = response;
    operation.returned = this.moment(nowMs);
  }

  moment(nowMs: number): Moment {
    return { ms: nowMs, order: this.#order++ };
  }

  /**
   * The units that are checked independently: a single key, or all keys with one `{tag}`, which transactions
   * span.
   */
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

/** Whether the response carries a result, as opposed to a failure or an unknown outcome. */
export function isCertain({ kind }: CallResponse): boolean {
  return kind !== "unknown" && kind !== "noResponse" && kind !== "notApplied";
}

/** Returns the revisions that a write was assigned, in ascending order. */
export function assignedRevisions(response: CallResponse | undefined): readonly number[] {
  switch (response?.kind) {
    case "put":
    case "deleted":
    case "counted":
      return [response.revision];
    case "applied":
      return response.responses.flatMap(assignedRevisions);
    default:
      return [];
  }
}

/** Whether `condition` holds for a key at `revision` (0 if absent). */
export function conditionHolds(condition: HistoryCondition | undefined, revision: number): boolean {
  if (condition === undefined) return true;
  const { match, noneMatch } = condition;
  if (match === "any" ? revision === 0 : match !== undefined && !match.includes(revision)) return false;
  return noneMatch === "any" ? revision === 0 : noneMatch === undefined || !noneMatch.includes(revision);
}

/** Formats an operation as one line: `#12 c3 put k1="…" if match 17 → revision 18 [120.5…133.0]`. */
export function describeOperation(o: Operation): string {
  const span = `[${o.called.ms.toFixed(2)}…${o.returned === undefined ? "" : o.returned.ms.toFixed(2)}]`;
  return `#${o.id} ${o.client} ${describeCall(o.key, o.call)} → ${describeResponse(o.response)} ${span}`;
}

export function describeCall(key: string, call: Call): string {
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
      const { condition, parts } = call;
      const clause = condition === undefined ? "" : ` if ${condition.key} is at ${condition.revision}`;
      return `${parts.map((part) => describeCall(part.key, part.call)).join(" and ")}${clause}`;
    }
  }
}

function describeTtl(ttlMs: number | undefined): string {
  return ttlMs === undefined ? "" : ` for ${ttlMs} ms`;
}

function describeCondition(condition: HistoryCondition | undefined): string {
  return condition === undefined ? "" : ` if ${JSON.stringify(condition)}`;
}

export function describeResponse(response: CallResponse | undefined): string {
  if (response === undefined) return "(none)";
  switch (response.kind) {
    case "put":
      return `revision ${response.revision}`;
    case "deleted":
      return `${response.deleted ? "deleted" : "was absent"}, revision ${response.revision}`;
    case "counted":
      return `${response.value} at revision ${response.revision}${describeExpiry(response.expiresMs)}`;
    case "touched":
      return `revision ${response.revision}${describeExpiry(response.expiresMs)}`;
    case "conditionFailed":
      return `condition failed, current revision ${response.revision}`;
    case "found": {
      const { value, revision, expiresMs, stalenessMs } = response;
      return `${value} at revision ${revision}${describeExpiry(expiresMs)}${describeStaleness(stalenessMs)}`;
    }
    case "absent":
      return `absent${describeStaleness(response.stalenessMs)}`;
    case "applied":
      return `${response.held ? "" : "condition failed, "}${response.responses.map(describeResponse).join(" and ")}`;
    case "stopped":
      return `aborted at part ${response.part}: ${describeResponse(response.cause)}`;
    default:
      return response.kind;
  }
}

function describeExpiry(expiresMs: number | undefined): string {
  return expiresMs === undefined ? "" : ` until ${expiresMs}`;
}

function describeStaleness(stalenessMs: number | undefined): string {
  return stalenessMs === undefined ? "" : ` at most ${stalenessMs.toFixed(1)} ms old`;
}
