import type { Clock } from "#runtime";
import type { Change } from "./change.ts";
import type { PlacementLog } from "./placement-log.ts";
import type { ModelledReplica, Site } from "./replica.ts";

interface CopiesParts {
  readonly clock: Clock;
  readonly log: PlacementLog;
  record(change: Change): void;
}

const tickMs = 100;

/** The snapshot streams. Those of one sender share `move_bytes_per_s`, and a new leader starts again. */
export class Copies {
  readonly #parts: CopiesParts;
  /** The sender of each receiving replica. */
  readonly #senders = new Map<ModelledReplica, ModelledReplica>();
  #isScheduled = false;

  constructor(parts: CopiesParts) {
    this.#parts = parts;
  }

  isReceiving(replica: ModelledReplica): boolean {
    return this.#senders.has(replica);
  }

  start(from: ModelledReplica, to: ModelledReplica): void {
    if (this.#senders.get(to) === from) return;
    to.bytes = 0;
    this.#senders.set(to, from);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled || this.#senders.size === 0) return;
    this.#isScheduled = true;
    this.#parts.clock.after(tickMs, () => {
      this.#isScheduled = false;
      this.#tick();
      this.#schedule();
    });
  }

  #tick(): void {
    const streams = new Map<Site, number>();
    for (const [to, from] of this.#senders) {
      if (to.group.leader === from && to.group.members.includes(to) && to.node.acceptsCopies)
        streams.set(from.node, (streams.get(from.node) ?? 0) + 1);
      else this.#senders.delete(to);
    }
    const tickBytes = (this.#parts.log.state.settings.move_bytes_per_s * tickMs) / 1000;
    for (const [to, from] of this.#senders) {
      const { group } = to;
      const share = Math.ceil(tickBytes / (streams.get(from.node) ?? 1));
      const bytes = Math.max(0, Math.min(share, group.bytes - to.bytes));
      to.bytes += bytes;
      from.node.active.add(group.id);
      this.#parts.record({ kind: "copied", group: group.id, to: to.node.id, bytes });
      if (to.bytes < group.bytes) continue;
      this.#senders.delete(to);
      to.catchUp();
      group.update();
    }
  }
}
