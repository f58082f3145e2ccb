import type { Cancel, Clock } from "#runtime";
import { encodeJoinPacket, kindResponse } from "../mesh/join.ts";
import { destinationOf, isBulkSubject, packetSubject } from "../mesh/subjects.ts";
import { type Denial, deniedRetryMs } from "../wire.ts";
import type { MovableWire } from "./movable-wire.ts";

/** NATS confirms no permission. A denial has ended if this many retries have caused no error. */
const keepMs = 2.5 * deniedRetryMs;

/**
 * Knows which subjects NATS denies to this process (R129). The server reports each denied subscription and
 * publish, and the wire repeats a denied subscription. Only the bulk lane can be idle for months, so the
 * check publishes on it.
 */
export class PermissionCheck {
  readonly #clock: Clock;
  /** The last denial of each operation and lane. */
  readonly #last = new Map<string, Denial & { readonly atMs: number }>();
  #cancel: Cancel = () => {};

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  readonly record = (denial: Denial): void => {
    this.#last.set(`${denial.operation} ${isBulkSubject(denial.subject)}`, {
      ...denial,
      atMs: this.#clock.nowMs(),
    });
  };

  /** Describes the present denials; undefined if there is none. */
  readonly describe = (): string | undefined => {
    const oldestMs = this.#clock.nowMs() - keepMs;
    const present = [...this.#last.values()].filter(({ atMs }) => atMs > oldestMs);
    if (present.length === 0) return undefined;
    return `NATS denies ${present.map(denialText).sort().join(" and ")}`;
  };

  /** Publishes a packet that its receiver, this node, ignores. Ends with the wire. */
  probe(bulkWire: MovableWire, clusterName: string): void {
    const publish = (): void => {
      // The address is unknown until the node has joined.
      const [self] = bulkWire.subjects.map(destinationOf);
      if (self !== undefined)
        bulkWire.publish(
          packetSubject("bulk", clusterName, self, self),
          encodeJoinPacket(kindResponse, 0, new Uint8Array(0)),
        );
      this.#cancel = this.#clock.after(self === undefined ? 500 : deniedRetryMs, publish);
    };
    bulkWire.onClose(() => this.#cancel());
    publish();
  }
}

export function denialText({ operation, subject }: Denial): string {
  return `${operation === "publish" ? "publishing" : "the subscription"} to ${subject}`;
}
