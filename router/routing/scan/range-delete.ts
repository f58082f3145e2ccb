import type { GroupId, Program, Step } from "#proto";
import type { Context } from "../calls/call.ts";
import type { Failure, ProgramOutcome, RangeDeleteOutcome, ScanOutcome } from "../outcome.ts";
import type { KeyRange } from "../routes/route-map.ts";
import { encodedIn } from "../routes/route-map.ts";
import { Contributions } from "./contributions.ts";
import type { ScanWish } from "./scan.ts";

/** Keys that are looked for at a time, over all shards. */
const page = {
  consistency: "linearizable",
  keysOnly: true,
  reverse: false,
  limit: 2_000,
  maxBytes: 2 * 1024 * 1024,
} as const;
/** Of one program: a shard does it in one go (R13). */
const programKeysMax = 250;
const programBytesMax = 256 * 1024;
/** Behind this share of the time nothing is begun: what is under way is to be answered before it is over. */
const workingShare = 0.8;

export interface RangeDeleteIntent {
  readonly keyspace: string;
  /** Users' keys. */
  readonly range: KeyRange;
  readonly timeoutMs: number;
}

/** A router's ways to the keyspace. */
export interface KeyspaceAccess {
  scan(wish: ScanWish, timeoutMs: number, done: (outcome: ScanOutcome) => void): void;
  execute(program: Program, timeoutMs: number, done: (outcome: ProgramOutcome) => void): void;
}

/** Looks for keys of the range, has their shards delete them, and so on, until there are none or the time is over. */
export class RangeDelete {
  readonly #access: KeyspaceAccess;
  readonly #context: Pick<Context, "clock" | "cache">;
  readonly #intent: RangeDeleteIntent;
  readonly #done: (outcome: RangeDeleteOutcome) => void;
  readonly #startMs: number;
  readonly #contributions = new Contributions();
  #range: KeyRange;
  #deleted = 0;
  /** Of the programs under way, the worst. */
  #failure: Failure | undefined;
  #programs = 0;

  constructor(
    access: KeyspaceAccess,
    context: Pick<Context, "clock" | "cache">,
    intent: RangeDeleteIntent,
    done: (outcome: RangeDeleteOutcome) => void,
  ) {
    this.#access = access;
    this.#context = context;
    this.#intent = intent;
    this.#done = done;
    this.#startMs = context.clock.nowMs();
    this.#range = intent.range;
  }

  go(): void {
    const { timeoutMs } = this.#intent;
    if (this.#leftMs < (1 - workingShare) * timeoutMs) return this.#finish(this.#range.start);
    const wish = { ...page, range: this.#range };
    this.#access.scan(wish, this.#leftMs, (outcome) => this.#deleteAll(outcome));
  }

  get #leftMs(): number {
    return this.#startMs + this.#intent.timeoutMs - this.#context.clock.nowMs();
  }

  #deleteAll(found: ScanOutcome): void {
    if (found.kind === "failed") return this.#fail({ ...found, outcome: "not_applied" });
    this.#contributions.addAll(found);
    const settled = (): void => {
      if (this.#failure !== undefined) return this.#fail(this.#failure);
      if (found.rest === undefined) return this.#finish(undefined);
      this.#range = { ...this.#range, start: found.rest };
      this.go();
    };
    const programs = this.#programsFor(found.items.map(({ key }) => key));
    this.#programs = programs.length;
    if (programs.length === 0) settled();
    for (const keys of programs) this.#delete(keys, settled);
  }

  /** Keys that share a shard, as far as is known, a program's worth each. */
  #programsFor(keys: readonly Uint8Array[]): readonly (readonly Uint8Array[])[] {
    const { cache } = this.#context;
    const routes = cache.keyspace(this.#intent.keyspace);
    const programs: Uint8Array[][] = [];
    const open = new Map<GroupId | undefined, { keys: Uint8Array[]; bytes: number }>();
    for (const key of keys) {
      const shard = routes && cache.lookup(routes, encodedIn(routes, key))?.shard.id;
      let last = open.get(shard);
      if (last === undefined || last.keys.length === programKeysMax || last.bytes > programBytesMax) {
        last = { keys: [], bytes: 0 };
        open.set(shard, last);
        programs.push(last.keys);
      }
      last.keys.push(key);
      last.bytes += key.length;
    }
    return programs;
  }

  #delete(keys: readonly Uint8Array[], settled: () => void): void {
    const steps: readonly Step[] = keys.map((key) => ({ kind: "delete", key }));
    const program = { guards: [], steps, otherwise: [] };
    this.#access.execute(program, this.#leftMs, (outcome) => {
      if (outcome.kind === "failed" && outcome.code === "cross_shard" && keys.length > 1) {
        // A split came between them.
        this.#programs += 1;
        const half = Math.ceil(keys.length / 2);
        for (const part of [keys.slice(0, half), keys.slice(half)]) this.#delete(part, settled);
        return;
      }
      this.#note(outcome);
      this.#programs -= 1;
      if (this.#programs === 0) settled();
    });
  }

  #note(outcome: ProgramOutcome): void {
    this.#contributions.add(outcome);
    if (outcome.kind === "failed") {
      if (this.#failure?.outcome !== "unknown") this.#failure = outcome;
    } else if (outcome.answer.kind === "done") {
      for (const result of outcome.answer.results)
        if (result.kind === "deleted" && result.deleted) this.#deleted += 1;
    }
  }

  /**
   * Where some was done and the rest surely was not, the caller hears how much, and meets the hindrance when it goes on;
   * what may have been done can be counted by nobody (R24).
   */
  #fail(failure: Failure): void {
    const isBegun = this.#deleted > 0 || this.#range !== this.#intent.range;
    if (failure.outcome === "not_applied" && isBegun) this.#finish(this.#range.start);
    else this.#done(failure);
  }

  #finish(rest: Uint8Array | undefined): void {
    this.#done({
      kind: "range_deleted",
      deleted: this.#deleted,
      ...(rest === undefined ? {} : { rest }),
      ...this.#contributions.all,
    });
  }
}
