/**
 * Decides what a pass does with the keys of one round, and what it has learned from them.
 * @module
 */
import { hasLease, type LeaseId, type UndoResult } from "#proto";
import type { Finished } from "./batches.ts";
import type { Collections } from "./collections/collections.ts";
import type { KeyChanges, KeyPlan } from "./key-plan.ts";
import { groupsOf, keptSpansMax, settle, survey } from "./linked.ts";
import { needsRecordSurvey, withLinkedKey } from "./position.ts";
import type { Round } from "./reader.ts";
import { Spans } from "./spans.ts";
import type { UndoneKey, UndoPosition } from "./types.ts";
import type { Group } from "./writes.ts";

export class RoundPlan {
  /** Transactions can be reverted atomically only by a round that has all their keys. */
  readonly hasAllLinked: boolean;
  /** The work of the round, in the order of each group's first key. */
  readonly groups: readonly Group[];
  readonly #at: UndoPosition;
  readonly #collections: Collections;
  readonly #isLive: (lease: LeaseId) => boolean;
  readonly #kept: Spans;
  /** The plans of the keys that the pass `linked` reverts. */
  readonly #linked = new Map<KeyChanges, KeyPlan>();
  #hasGrown = false;

  constructor(
    at: UndoPosition,
    { keys, next }: Round,
    collections: Collections,
    isLive: (lease: LeaseId) => boolean,
  ) {
    this.#at = at;
    this.#collections = collections;
    this.#isLive = isLive;
    this.#kept = new Spans(keptSpansMax, at.kept);
    this.hasAllLinked = at.pass === "linked" && !at.isDivided && next === undefined;
    for (const key of keys) {
      const plan = this.#isLinked(key) ? this.#planOf(key) : undefined;
      if (plan !== undefined) this.#linked.set(key, plan);
    }
    if (at.pass === "keys") this.#keepExcluded(keys);
    if (at.pass !== "linked" || this.hasAllLinked) this.#survey();
    this.groups = this.#groupsOf(keys);
  }

  /**
   * @param keys - the first keys of the round, whose groups are finished
   * @returns their results, how many of them are lists or entries, and the position without its new `start`
   */
  conclude(
    keys: readonly KeyChanges[],
    resultOf: (key: Uint8Array) => Finished | undefined,
  ): { reported: UndoneKey[]; indexKeys: number; position: UndoPosition } {
    const { pass, hasGrown, isDivided } = this.#at;
    const finished = keys.flatMap(({ key }) => resultOf(key) ?? []);
    const reported = pass === "survey" ? [] : finished.flatMap((one) => this.#reportOf(one) ?? []);
    // A later round may have other keys of these transactions.
    if (pass === "survey" || this.hasAllLinked) {
      const left = finished.flatMap(({ plan, state }) => (state === "done" ? [] : plan.reverts));
      if (this.#kept.add(left)) this.#hasGrown = true;
    }
    const counted = pass === "keys" ? keys.reduce((at, key) => this.#count(at, key), this.#at) : this.#at;
    const position = {
      ...counted,
      kept: this.#kept.all,
      hasGrown: hasGrown || this.#hasGrown,
      isDivided: isDivided || (pass === "linked" && !this.hasAllLinked),
    };
    const derived = pass === "keys" ? keys.filter((key) => this.#isDerived(key)) : [];
    const indexKeys = derived.filter(({ firstMicros }) => firstMicros !== undefined).length;
    return { reported, indexKeys, position };
  }

  #groupsOf(keys: readonly KeyChanges[]): Group[] {
    const at = this.#at;
    const linked = [...this.#linked.values()];
    const alone = (plans: readonly KeyPlan[]): Group[] => plans.map((plan) => [plan]);
    switch (at.pass) {
      case "keys": {
        const unlinked = keys.filter((key) => !this.#isLinked(key) && !this.#isDerived(key));
        return alone(unlinked.flatMap((key) => this.#planOf(key) ?? []));
      }
      case "survey":
        if (at.surveys > 1 || !needsRecordSurvey(at)) return [];
        return alone(linked.filter(({ origin }) => origin !== undefined));
      case "linked": {
        const settled = settle(linked, this.#kept);
        return this.hasAllLinked ? inOrderOf(settled, groupsOf(settled)) : alone(settled);
      }
      default: {
        const derived = keys.filter((key) => this.#isDerived(key));
        return alone(derived.flatMap((key) => this.#collections.correctionOf(key) ?? []));
      }
    }
  }

  /** @returns undefined for a list or an entry that agrees with its record */
  #reportOf({ plan, state }: Finished): UndoneKey | undefined {
    const { key, value, earlier, op, reverts } = plan;
    if (this.#at.pass === "derived" && plan.result === "unchanged") return undefined;
    let result: UndoResult = plan.result;
    if (state === "rejected") result = hasLease(op) ? "lease" : "changed";
    const mayBePartial = state !== "done" && reverts.length > 0 && !this.hasAllLinked;
    return { key, value, earlier, result: mayBePartial ? "partial" : result };
  }

  #count(at: UndoPosition, key: KeyChanges): UndoPosition {
    if (this.#isDerived(key)) return key.isForCorrection ? { ...at, hasBypassed: true } : at;
    const plan = this.#linked.get(key);
    if (plan === undefined) return at;
    const isLinkedRecord = plan.origin !== undefined && plan.reverts.length > 0;
    return { ...withLinkedKey(at, key), hasRecords: at.hasRecords || isLinkedRecord };
  }

  #keepExcluded(keys: readonly KeyChanges[]): void {
    const own = keys.filter(({ key }) => ["plain", "record"].includes(this.#collections.roleOf(key)));
    if (this.#kept.add(own.flatMap(({ excluded }) => excluded?.all ?? []))) this.#hasGrown = true;
  }

  #survey(): void {
    if (survey([...this.#linked.values()], this.#kept)) this.#hasGrown = true;
  }

  /** Every record waits for the pass `linked`, because it may need a unique value that a linked one holds. */
  #isLinked(key: KeyChanges): boolean {
    const role = this.#collections.roleOf(key.key);
    return role === "record" || (role === "plain" && key.isLinked);
  }

  #isDerived({ key }: KeyChanges): boolean {
    return this.#collections.roleOf(key) === "derived";
  }

  #planOf(key: KeyChanges): KeyPlan | undefined {
    return this.#collections.roleOf(key.key) === "plain"
      ? key.plan(this.#isLive)
      : this.#collections.planOf(key);
  }
}

/** Sorts groups by the position of their first member in `plans`. */
function inOrderOf(plans: readonly KeyPlan[], groups: readonly Group[]): Group[] {
  const byFirst = new Map(groups.map((group) => [group[0], group]));
  return plans.flatMap((plan) => {
    const group = byFirst.get(plan);
    return group === undefined ? [] : [group];
  });
}
