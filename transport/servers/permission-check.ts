import type { Cancel, Clock } from "#runtime";
import { encodeJoinPacket, kindResponse } from "../mesh/join.ts";
import { destinationOf, isBulkSubject, joinAddress, packetSubject, sourceOf } from "../mesh/subjects.ts";
import { type Denial, deniedRetryMs, type ServerWire } from "../wire.ts";
import type { MovableWire } from "./movable-wire.ts";

/** NATS confirms no permission. A denial has ended if this many retries have caused no error. */
const keepMs = 2.5 * deniedRetryMs;
/** The least time between two probes of the main lane. */
const mainProbeGapMs = 1_000;

const ignoredPacket = encodeJoinPacket(kindResponse, 0, new Uint8Array(0));

/**
 * Knows which subjects NATS denies to this process (R129). The server reports each denied subscription and
 * publish, and the wire repeats a denied subscription. Only the bulk lane can be idle for months, so the
 * check publishes on it.
 */
export class PermissionCheck {
  readonly #clock: Clock;
  /** The last denial of each operation and lane. */
  readonly #last = new Map<string, Denial & { readonly atMs: number }>();
  /** The last denial of the process's own inbox, or of a packet to itself. */
  #cutOffMs = Number.NEGATIVE_INFINITY;
  #mainProbeMs = Number.NEGATIVE_INFINITY;
  #cancel: Cancel = () => {};

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** @param mainWire - carries the probe that shows whether a denied publish concerns all destinations */
  record(denial: Denial, mainWire?: Pick<ServerWire, "publish" | "server">): void {
    const { operation, subject, server } = denial;
    const atMs = this.#clock.nowMs();
    this.#last.set(`${operation} ${isBulkSubject(subject)}`, { ...denial, atMs });
    // The selector also tries other servers, whose permissions do not limit the process (R109).
    if (isBulkSubject(subject) || server !== mainWire?.server) return;
    const destination = destinationOf(subject);
    const self = sourceOf(subject);
    if (operation === "publish" ? destination === self : destination !== joinAddress) this.#cutOffMs = atMs;
    else if (operation === "publish" && atMs - this.#mainProbeMs >= mainProbeGapMs) {
      this.#mainProbeMs = atMs;
      mainWire.publish(subject.split(".").with(2, self).join("."), ignoredPacket);
    }
  }

  /**
   * Whether the process can send or receive no message at all (R72). It still serves without the bulk lane,
   * the requests of joining processes, or one destination.
   */
  readonly isCutOff = (): boolean => this.#clock.nowMs() - this.#cutOffMs < keepMs;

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
      if (self !== undefined) bulkWire.publish(packetSubject("bulk", clusterName, self, self), ignoredPacket);
      this.#cancel = this.#clock.after(self === undefined ? 500 : deniedRetryMs, publish);
    };
    bulkWire.onClose(() => this.#cancel());
    publish();
  }
}

export function denialText({ operation, subject }: Denial): string {
  return `${operation === "publish" ? "publishing" : "the subscription"} to ${subject}`;
}
