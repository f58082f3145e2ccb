import { addressOf, type RatePart, rateDemandsCodec, ratePartsCodec, ratesMethod, tryDecode } from "#proto";
import { type Clock, EarliestTimer } from "#runtime";
import type { Rpc, RpcResult } from "#transport";
import type { RouteCache } from "../../core/routes/route-cache.ts";
import type { Limiter } from "./limiter.ts";

const intervalMs = 250;
/** A principal that becomes active is reported this soon, since it has the whole rate until then. */
const firstReportMs = 10;
const timeoutMs = 1_000;

export interface ReporterOptions {
  readonly clock: Clock;
  readonly rpc: Pick<Rpc, "call">;
  readonly cache: Pick<RouteCache, "placementMembers" | "nodes">;
}

/**
 * Reports the demands of this process to every member of placement, and assigns the parts with which they
 * respond (R85). A process without requests of a limited principal sends nothing.
 */
export class DemandReporter {
  readonly #options: ReporterOptions;
  readonly #active = new Set<Limiter>();
  readonly #timer: EarliestTimer;
  #rounds = 0;
  /** The latest round that has a response. Responses to earlier ones are outdated. */
  #assignedRound = 0;

  constructor(options: ReporterOptions) {
    this.#options = options;
    this.#timer = new EarliestTimer(options.clock, () => this.#report());
  }

  readonly add = (limiter: Limiter): void => {
    this.#active.add(limiter);
    this.#timer.schedule(firstReportMs);
  };

  close(): void {
    this.#timer.close();
  }

  #report(): void {
    const { clock, rpc, cache } = this.#options;
    const demands = [...this.#active].flatMap((limiter) => {
      const demand = limiter.demand(clock.nowMs());
      if (demand === undefined) this.#active.delete(limiter);
      return demand ?? [];
    });
    if (demands.length === 0) return;
    this.#timer.schedule(intervalMs);
    const limiters = [...this.#active];
    const body = rateDemandsCodec.encode({ demands });
    const round = ++this.#rounds;
    const members = cache.placementMembers;
    const best: RatePart[] = [];
    let failures = 0;
    const take = (result: RpcResult): void => {
      const parts = result.ok ? tryDecode(ratePartsCodec.decode, result.body)?.parts : undefined;
      if (parts === undefined) {
        failures += 1;
        if (failures === members.length)
          for (const limiter of limiters) limiter.assume(cache.nodes.length, clock.nowMs());
        return;
      }
      if (round < this.#assignedRound) return;
      this.#assignedRound = round;
      for (const [i, limiter] of limiters.entries()) {
        const part = parts[i];
        // A member that has restarted, or that some processes cannot reach, knows too few of them.
        if (part === undefined || part.processes <= (best[i]?.processes ?? 0)) continue;
        best[i] = part;
        if (this.#active.has(limiter)) limiter.assign(part, clock.nowMs());
      }
    };
    for (const member of members) rpc.call(addressOf(member), ratesMethod, body, timeoutMs, take);
  }
}
