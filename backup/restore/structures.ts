/**
 * Collections and queues are several keys that must agree (R91, R92). A restore or an import writes key by
 * key, and cannot compute an index, so it names those that it has written, and the repair (R99).
 * @module
 */
import { collectionKeyPattern, plainText } from "#proto/responses";
import type { JsonBytes } from "../format/rows.ts";

/** A warning names at most this many collections, or queues. */
const namesMax = 10;

/** Each pattern captures the name of a structure. All its keys share the start that `startOf` gives. */
const kinds = [
  {
    kind: "collection",
    pattern: collectionKeyPattern,
    startOf: (name: string) => `${name}!`,
    advice:
      "indexes may disagree with their records; call checkIndexes({ repair: true }), and then buildIndex for each index",
  },
  {
    kind: "queue",
    pattern: /queues\/\{([^/]+)\//,
    startOf: (name: string) => `queues/{${name}/`,
    advice:
      "a job may now exist twice, or run again although it was completed; restart a worker, so that it returns the jobs that were active",
  },
] as const;

export class WrittenStructures {
  /** The names of the written structures, by kind. One more than `namesMax` shows that there are others. */
  readonly #names = new Map(kinds.map(({ kind }) => [kind, new Set<string>()]));

  /** @param isExact - whether the keys with this start all become what they were at one time */
  add(key: JsonBytes, isExact: (start: string) => boolean = () => false): void {
    if (typeof key !== "string") return;
    for (const { kind, pattern, startOf } of kinds) {
      const match = pattern.exec(key);
      const names = this.#names.get(kind);
      if (match === null || names === undefined || names.size > namesMax) continue;
      const [, name = ""] = match;
      if (!isExact(key.slice(0, match.index) + startOf(name))) names.add(name);
    }
  }

  warnings(keyspace: string): string[] {
    return kinds.flatMap(({ kind, advice }) => {
      const names = [...(this.#names.get(kind) ?? [])];
      if (names.length === 0) return [];
      const listed = names.slice(0, namesMax).map((name) => plainText(name));
      const others = names.length > namesMax ? " and others" : "";
      const which = `${kind}${names.length > 1 ? "s" : ""} ${listed.join(", ")}${others}`;
      return [`warning: keys of the ${which} in keyspace ${keyspace} were written one by one: ${advice}`];
    });
  }
}
