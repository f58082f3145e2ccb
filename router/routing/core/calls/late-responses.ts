import type { NodeId } from "#proto";
import type { Clock } from "#runtime";
import type { Request } from "#transport";
import { type TimerWheel, WheelTimer } from "./timer-wheel.ts";

/** The later verdict on a dead node then still comes when its followers may first vote (R17, R21). */
const lateMs = 60;

type SentRequest = Pick<Request, "isInFlight"> & { readonly node: NodeId; readonly sentAtMs: number };

/**
 * Reports a node that has not responded to the latest request for it. If that node has died meanwhile, only a
 * further packet to it shows that, and a resting node would send none before its next heartbeat (R143).
 */
export class LateResponses extends WheelTimer {
  readonly #clock: Clock;
  readonly #wheel: TimerWheel;
  readonly #onLate: () => void;
  readonly #latest = new Map<NodeId, SentRequest>();

  constructor(clock: Clock, wheel: TimerWheel, onLate: () => void) {
    super();
    this.#clock = clock;
    this.#wheel = wheel;
    this.#onLate = onLate;
  }

  /** @param request - has just been sent to another node */
  expect(request: SentRequest): void {
    if (this.#latest.size === 0) this.#wheel.set(this, request.sentAtMs + lateMs);
    this.#latest.set(request.node, request);
  }

  run(): void {
    const nowMs = this.#clock.nowMs();
    let nextMs = Number.POSITIVE_INFINITY;
    for (const [node, { isInFlight, sentAtMs }] of this.#latest) {
      if (isInFlight && nowMs < sentAtMs + lateMs) nextMs = Math.min(nextMs, sentAtMs + lateMs);
      else {
        this.#latest.delete(node);
        if (isInFlight) this.#onLate();
      }
    }
    if (this.#latest.size > 0) this.#wheel.set(this, nextMs);
  }
}
