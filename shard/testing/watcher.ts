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

/** A part of the watched range that is believed to lie in one shard. */
interface Part {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
  readonly position: Position | undefined;
  /** The earlier owners whose changes must be read before the current holder's, oldest first. */
  readonly earlier: readonly { readonly group: GroupId; readonly until: number }[];
}

/** Watches a range as a router does, and corrects its routes from the responses. */
export class TestWatcher {
  /** In delivery order. */
  readonly delivered: Change[] = [];
  /** The current position, from which another watcher can resume. */
  parts: readonly Part[];
  /** A replica has reported that changes are missing. */
  compacted = false;
  readonly #routes: TestRoutes = new TestRoutes();
  readonly #shards: () => Iterable<ShardDescriptor>;
  readonly #send: (request: ChangesRequest) => ChangesResult;
  readonly #part: Partial<ChangesRequest>;
  readonly #isNaming: boolean;
  /** Rotates the search for the shard that has adopted a log. */
  #searches = 0;

  /**
   * @param shards - placement's view, used when no replica has named a key's holder
   * @param isNaming - whether a position names its shard; otherwise it holds for all shards
   */
  constructor(
    shards: () => Iterable<ShardDescriptor>,
    send: (request: ChangesRequest) => ChangesResult,
    from: { readonly start: Uint8Array; readonly end: Uint8Array } | readonly Part[],
    part: Partial<ChangesRequest> = {},
    isNaming = true,
  ) {
    this.#isNaming = isNaming;
    this.#shards = shards;
    this.#send = send;
    this.#part = part;
    this.parts = "start" in from ? [{ ...from, position: undefined, earlier: [] }] : from;
  }

  /** Polls once for each part. @returns whether the watcher has caught up */
  step(): boolean {
    let isCaughtUp = true;
    this.parts = this.parts
      .flatMap((part) => this.#cut(part))
      .flatMap((part) => {
        const [next, level] = this.#poll(part);
        isCaughtUp &&= level;
        return next;
      });
    return isCaughtUp;
  }

  #holder(key: Uint8Array): ShardDescriptor {
    const known = this.#routes.lookup(key);
    if (known !== undefined) return known;
    this.#routes.learn(this.#shards());
    const holder = this.#routes.lookup(key);
    if (holder === undefined) throw new Error("a key that no shard has");
    return holder;
  }

  /** Divides a part at shard boundaries. */
  #cut(part: Part): readonly Part[] {
    const { end } = this.#holder(part.start);
    if (end.length === 0) return [part];
    if (part.end.length > 0 && compareBytes(part.end, end) <= 0) return [part];
    return [{ ...part, end }, ...this.#cut({ ...part, start: end })];
  }

  /** The shard itself or, if it was merged away, another candidate in each call. */
  #keeperOf(log: GroupId, holder: ShardDescriptor): ShardDescriptor {
    const shards = [...this.#shards()];
    return shards.find(({ id }) => id === log) ?? shards[this.#searches++ % shards.length] ?? holder;
  }

  #poll(part: Part): readonly [Part | readonly Part[], boolean] {
    const { start, end, position, earlier } = part;
    const holder = this.#holder(start);
    const [before] = earlier;
    const log = before?.group ?? holder.id;
    const shard = before === undefined ? holder : this.#keeperOf(log, holder);
    const result = this.#send({
      shard: shard.id,
      log,
      version: shard.epoch.version,
      keyspace: 1,
      start,
      end,
      ...(position === undefined ? {} : { after: position }),
      ...(before === undefined ? {} : { until: before.until }),
      values: true,
      floor: false,
      waitMs: 0,
      maxBytes: 1_000,
      ...this.#part,
    });
    switch (result.kind) {
      case "changes": {
        this.#routes.learn(result.shard === undefined ? [] : [result.shard]);
        this.delivered.push(...result.changes);
        const isPast = before !== undefined && result.upTo >= before.until;
        const { upTo: revision } = result;
        const next = { ...part, position: this.#isNaming ? { revision, of: log } : { revision } };
        const isCaughtUp = !result.more && before === undefined && result.shard === undefined;
        return [isPast ? { ...next, earlier: earlier.slice(1) } : next, isCaughtUp];
      }
      case "before":
        return [{ ...part, earlier: [{ group: result.group, until: result.at }, ...earlier] }, false];
      case "merged":
        return [aroundMerged(part, result), false];
      case "epoch_mismatch":
        this.#routes.learn(result.current);
        return [part, false];
      case "compacted":
        this.compacted = true;
        return [part, true];
      default:
        // The shard may have been merged into one that this node does not know.
        if (result.kind === "no_replica") this.#routes.learn(this.#shards());
        return [part, false];
    }
  }
}

/** Divides a part into the keys that a merged shard has held, and those before and after them. */
function aroundMerged(part: Part, merged: Extract<ChangesResult, { kind: "merged" }>): readonly Part[] {
  const hasHead = compareBytes(part.start, merged.start) < 0;
  const hasTail = merged.end.length > 0 && (part.end.length === 0 || compareBytes(merged.end, part.end) < 0);
  const start = hasHead ? merged.start : part.start;
  const end = hasTail ? merged.end : part.end;
  const earlier = [{ group: merged.group, until: merged.at }, ...part.earlier];
  return [
    ...(hasHead ? [{ ...part, end: start }] : []),
    { ...part, start, end, earlier },
    ...(hasTail ? [{ ...part, start: end }] : []),
  ];
}
