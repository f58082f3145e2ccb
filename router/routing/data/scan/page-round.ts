import type { Context } from "../../core/calls/call.ts";
import type { Failure, PageOutcome } from "../../core/outcome.ts";
import type { KeyspaceRoutes } from "../../core/routes/route-map.ts";
import { PageCall, type ScanSpec } from "./page-call.ts";
import type { PageParams } from "./scan-merge.ts";

export type Page = Exclude<PageOutcome, Failure>;

export interface RoundOptions<Part> {
  readonly spec: ScanSpec;
  readonly timeoutMs: number;
  /** How many shards are read at a time. Default: all. */
  readonly shardsAtOnce: number | undefined;
  onPage(part: Part, page: Page): void;
  /** Called once: after the last page, or at the first failure. Not called after `cancel`. */
  done(failure: Failure | undefined): void;
}

type Request<Part> = readonly [Part, PageParams];

/** Reads one page of each of some parts concurrently. */
export class PageRound<Part> {
  readonly #context: Context;
  readonly #keyspace: KeyspaceRoutes;
  readonly #options: RoundOptions<Part>;
  readonly #deadlineMs: number;
  readonly #calls = new Set<PageCall>();
  /** The calls that `shardsAtOnce` holds back, the next one last. A scan may not need the later parts. */
  #unstarted: Request<Part>[] = [];
  #missingPages = 0;
  #hasEnded = false;

  constructor(context: Context, keyspace: KeyspaceRoutes, options: RoundOptions<Part>) {
    this.#context = context;
    this.#keyspace = keyspace;
    this.#options = options;
    this.#deadlineMs = context.clock.nowMs() + options.timeoutMs;
  }

  /** @param requests - at least one */
  start(requests: ReadonlyMap<Part, PageParams>): void {
    const { shardsAtOnce = requests.size } = this.#options;
    const all = [...requests];
    this.#missingPages = requests.size;
    this.#unstarted = all.slice(shardsAtOnce).reverse();
    for (const request of all.slice(0, shardsAtOnce)) this.#send(request);
  }

  cancel(): void {
    this.#hasEnded = true;
    for (const call of this.#calls) call.cancel();
    this.#calls.clear();
  }

  #send([part, params]: Request<Part>): void {
    // A call that fails synchronously ends the round.
    if (this.#hasEnded) return;
    const context = this.#context;
    const { spec } = this.#options;
    const leftMs = this.#deadlineMs - context.clock.nowMs();
    const done = (outcome: PageOutcome): void => {
      this.#calls.delete(call);
      if (outcome.kind === "failed") this.#end(outcome);
      else this.#take(part, outcome);
    };
    const call = new PageCall(context, this.#keyspace, spec, params, leftMs, done);
    this.#calls.add(call);
    call.advance();
  }

  #take(part: Part, page: Page): void {
    if (this.#hasEnded) return;
    this.#options.onPage(part, page);
    this.#missingPages -= 1;
    const next = this.#unstarted.pop();
    if (next !== undefined) this.#send(next);
    else if (this.#missingPages === 0) this.#end(undefined);
  }

  #end(failure: Failure | undefined): void {
    if (this.#hasEnded) return;
    this.cancel();
    this.#options.done(failure);
  }
}
