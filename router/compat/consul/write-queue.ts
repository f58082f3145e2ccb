import { rangesOverlap } from "#proto";
import type { Backend } from "#router/http";
import type { KeyRange } from "#router/routing";
import type { Clock } from "#runtime";
import { noticePollMs, QueueNotice } from "./queue-notice.ts";

/** Limits the delay that a transaction causes if it keeps conflicting with writes through other APIs. */
const waitMsMax = 1_000;
/** By then this node's earlier writes have finished, so the conflicts come from other nodes. */
const conflictsBeforeNotice = 3;

/** A transaction's place in the queue. */
export interface QueuePosition {
  readonly ranges: readonly KeyRange[];
  readonly ended: Promise<void>;
  /** Reports a further conflict. */
  conflicted(): void;
  end(): void;
}

/**
 * Lets a transaction that has conflicted go before later Consul writes to its keys: first those of this node,
 * and then those of all nodes. An optimistic transaction over a tree would otherwise never commit while
 * clients keep adding keys to it. Correctness does not depend on the order: the conditions of each commit
 * alone make it serializable.
 */
export class WriteQueue {
  readonly #clock: Clock;
  readonly #notice: QueueNotice;
  /** The queued transactions, in order of arrival. */
  readonly #positions: QueuePosition[] = [];

  constructor(backend: Backend) {
    this.#clock = backend.clock;
    this.#notice = new QueueNotice(backend);
  }

  /** Joins the queue, after a first conflict. The caller must end the position. */
  take(ranges: readonly KeyRange[]): QueuePosition {
    const { promise: ended, resolve } = Promise.withResolvers<void>();
    let conflicts = 1;
    const position: QueuePosition = {
      ranges,
      ended,
      conflicted: () => {
        conflicts += 1;
        if (conflicts >= conflictsBeforeNotice) this.#notice.post(ranges);
      },
      end: () => {
        this.#positions.splice(this.#positions.indexOf(position), 1);
        if (conflicts >= conflictsBeforeNotice) this.#notice.withdraw();
        resolve();
      },
    };
    this.#positions.push(position);
    return position;
  }

  /**
   * Waits for the last overlapping position before `own`. A write without a position waits for the last of
   * all, and for the notice.
   * @param leftMs - the request's remaining time, of which the wait takes at most half
   */
  async wait(ranges: readonly KeyRange[], own: QueuePosition | undefined, leftMs: number): Promise<void> {
    const overlaps = (others: readonly KeyRange[]): boolean =>
      others.some((other) =>
        ranges.some(({ start, end }) => rangesOverlap(other.start, other.end, start, end)),
      );
    const clock = this.#clock;
    const endMs = clock.nowMs() + Math.min(waitMsMax, leftMs / 2);
    const earlier =
      own === undefined ? this.#positions : this.#positions.slice(0, this.#positions.indexOf(own));
    const last = earlier.findLast((position) => overlaps(position.ranges));
    if (last !== undefined)
      await new Promise<void>((resolve) => {
        const cancel = clock.after(endMs - clock.nowMs(), resolve);
        void last.ended.then(() => {
          cancel();
          resolve();
        });
      });
    while (own === undefined && clock.nowMs() + noticePollMs < endMs && overlaps(this.#notice.poll()))
      await new Promise<void>((resolve) => clock.after(noticePollMs, resolve));
  }
}
