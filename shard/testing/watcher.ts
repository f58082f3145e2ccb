import {
  type Change,
  type ChangesRequest,
  type ChangesResult,
  compareBytes,
  type GroupId,
  type Position,
  type ShardDescriptor,
} from "#proto";
import { TestRoutes } from "./cluster.ts";

/** A piece of what is followed, all of one shard as far as is known. */
interface Part {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
  readonly position: Position | undefined;
  /** What is told of it before its holder can go on: the last one first. */
  readonly earlier: readonly { readonly group: GroupId; readonly until: number }[];
}

/** Follows a range as a router does, healed by what replicas answer (`proto/changes.ts`). */
export class Follower {
  /** In the order of their telling. */
  readonly told: Change[] = [];
  /** Where it stands: may be gone on with by another one. */
  parts: readonly Part[];
  /** Something is missing, and was said to be. */
  compacted = false;
  readonly #routes: TestRoutes = new TestRoutes();
  readonly #shards: () => Iterable<ShardDescriptor>;
  readonly #ask: (request: ChangesRequest) => ChangesResult;
  readonly #part: Partial<ChangesRequest>;
  readonly #isNaming: boolean;

  /**
   * @param shards - all there are, as placement knows them: asked where no replica has told who holds a key
   * @param isNaming - whether positions say whose they are: what was told holds of all shards
   */
  constructor(
    shards: () => Iterable<ShardDescriptor>,
    ask: (request: ChangesRequest) => ChangesResult,
    from: { readonly start: Uint8Array; readonly end: Uint8Array } | readonly Part[],
    part: Partial<ChangesRequest> = {},
    isNaming = true,
  ) {
    this.#isNaming = isNaming;
    this.#shards = shards;
    this.#ask = ask;
    this.#part = part;
    this.parts = "start" in from ? [{ ...from, position: undefined, earlier: [] }] : from;
  }

  /** Asks once for each part. @returns whether all that there was has been told */
  step(): boolean {
    let isLevel = true;
    this.parts = this.parts
      .flatMap((part) => this.#cut(part))
      .map((part) => {
        const [next, level] = this.#follow(part);
        isLevel &&= level;
        return next;
      });
    return isLevel;
  }

  #holder(key: Uint8Array): ShardDescriptor {
    const known = this.#routes.lookup(key);
    if (known !== undefined) return known;
    this.#routes.learn(this.#shards());
    const holder = this.#routes.lookup(key);
    if (holder === undefined) throw new Error("a key that no shard has");
    return holder;
  }

  /** At the end of the shard that its beginning is in. */
  #cut(part: Part): readonly Part[] {
    const { end } = this.#holder(part.start);
    if (end.length === 0) return [part];
    if (part.end.length > 0 && compareBytes(part.end, end) <= 0) return [part];
    return [{ ...part, end }, ...this.#cut({ ...part, start: end })];
  }

  #follow(part: Part): readonly [Part, boolean] {
    const { start, end, position, earlier } = part;
    const holder = this.#holder(start);
    const [before] = earlier;
    const shard = before?.group ?? holder.id;
    const result = this.#ask({
      ...{ shard, version: holder.epoch.version, keyspace: 1, start, end },
      ...(position === undefined ? {} : { after: position }),
      ...(before === undefined ? {} : { until: before.until }),
      ...{ values: true, floor: false, waitMs: 0, maxBytes: 1_000 },
      ...this.#part,
    });
    switch (result.kind) {
      case "changes": {
        this.#routes.learn(result.shard === undefined ? [] : [result.shard]);
        this.told.push(...result.changes);
        const isPast = before !== undefined && result.upTo >= before.until;
        const { upTo: revision } = result;
        const next = { ...part, position: this.#isNaming ? { revision, of: shard } : { revision } };
        const isLevel = !result.more && before === undefined && result.shard === undefined;
        return [isPast ? { ...next, earlier: earlier.slice(1) } : next, isLevel];
      }
      case "before":
        if (![...this.#shards()].some(({ id }) => id === result.group)) this.compacted = true;
        return [{ ...part, earlier: [{ group: result.group, until: result.at }, ...earlier] }, false];
      case "epoch_mismatch":
        this.#routes.learn(result.current);
        return [part, false];
      case "compacted":
        this.compacted = true;
        return [part, true];
      default:
        // It may have ended, and nobody here knows in what.
        if (result.kind === "no_replica") this.#routes.learn(this.#shards());
        return [part, false];
    }
  }
}
