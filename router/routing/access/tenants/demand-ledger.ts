import {
  type Address,
  type RateDemand,
  type RatePart,
  rateDemandsCodec,
  ratePartsCodec,
  wholeRate,
} from "#proto";
import type { Clock } from "#runtime";
import type { RpcHandler } from "#transport";

/** A process that has not reported for this long is dead or idle, and its parts go to the others. */
const demandKeepMs = 1_000;
/** Every process keeps this fraction of an equal part, so that its `Retry-After` is never absurd. */
const floorShare = 0.05;

/**
 * The latest demands of all processes, from which a node computes their parts. It is soft state: every
 * member of placement has a ledger of its own, which needs no leader and no quorum, and is complete one
 * report after a restart.
 */
export class DemandLedger {
  readonly #clock: Clock;
  readonly #reports = new Map<
    Address,
    { readonly atMs: number; readonly demands: Map<string, RateDemand> }
  >();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Serves `ratesMethod`.
   * @throws ProtocolError
   */
  readonly serve: RpcHandler = (from, body, reply) => {
    const nowMs = this.#clock.nowMs();
    const own = rateDemandsCodec.decode(body).demands;
    this.#reports.set(from.address, {
      atMs: nowMs,
      demands: new Map(own.map((one) => [one.principal, one])),
    });
    for (const [address, { atMs }] of this.#reports)
      if (nowMs - atMs > demandKeepMs) this.#reports.delete(address);
    reply(ratePartsCodec.encode({ parts: own.map((demand) => this.#partOf(demand)) }));
  };

  #partOf({ principal, requests, bytes }: RateDemand): RatePart {
    const all = [...this.#reports.values()].flatMap(({ demands }) => demands.get(principal) ?? []);
    return {
      requests: partOf(
        requests,
        all.map((one) => one.requests),
      ),
      bytes: partOf(
        bytes,
        all.map((one) => one.bytes),
      ),
      processes: all.length,
    };
  }
}

/**
 * Max-min fairness: small demands are met, and the others get equal parts. What no demand needs is divided
 * equally, so the parts always add up to the whole rate.
 * @param demands - includes `own`
 */
export function partOf(own: number, demands: readonly number[]): number {
  const floor = (wholeRate * floorShare) / demands.length;
  const wanted = Math.max(own, floor);
  let left = wholeRate;
  for (const [i, demand] of demands.toSorted((a, b) => a - b).entries()) {
    const equal = left / (demands.length - i);
    if (demand >= equal) return Math.ceil(Math.min(wanted, equal));
    left -= Math.max(demand, floor);
  }
  return Math.ceil(wanted + left / demands.length);
}
