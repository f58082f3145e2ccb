import type { Fragment } from "./packet.ts";

interface PartialPacket {
  readonly count: number;
  readonly step: number;
  readonly startedMs: number;
  readonly bytes: Buffer;
  readonly seen: Set<number>;
}

/**
 * Reassembles the fragmented packets of one source in bounded memory (R28). At the limit, the oldest
 * incomplete packets are evicted: on an ordered network they must have lost a fragment.
 */
export class Reassembly {
  readonly #partials = new Map<number, PartialPacket>();
  #bytes = 0;

  /**
   * @param limitBytes - limit of the total size of incomplete packets
   * @param onDropped - called for each packet that is discarded
   * @returns the packet's body once all its fragments have arrived
   */
  add(
    fragment: Fragment,
    piece: Buffer,
    nowMs: number,
    limitBytes: number,
    onDropped: () => void,
  ): Buffer | undefined {
    const partial =
      this.#partials.get(fragment.packet) ?? this.#allocate(fragment, nowMs, limitBytes, onDropped);
    if (partial === undefined) return undefined;
    const { bytes, count, step } = partial;
    if (fragment.count !== count || fragment.step !== step || fragment.total !== bytes.length) {
      this.#remove(fragment.packet);
      onDropped();
      return undefined;
    }
    if (partial.seen.has(fragment.index)) return undefined;
    partial.seen.add(fragment.index);
    bytes.set(piece, fragment.index * step);
    if (partial.seen.size < count) return undefined;
    this.#remove(fragment.packet);
    return bytes;
  }

  #allocate(
    fragment: Fragment,
    nowMs: number,
    limitBytes: number,
    onDropped: () => void,
  ): PartialPacket | undefined {
    const { total, count, step } = fragment;
    if (total > limitBytes) {
      onDropped();
      return undefined;
    }
    for (const oldest of this.#partials.keys()) {
      if (this.#bytes + total <= limitBytes) break;
      this.#remove(oldest);
      onDropped();
    }
    const bytes = Buffer.allocUnsafe(total);
    const partial: PartialPacket = { count, step, startedMs: nowMs, bytes, seen: new Set() };
    this.#partials.set(fragment.packet, partial);
    this.#bytes += total;
    return partial;
  }

  /** Discards the packets whose first fragment arrived before `beforeMs`. */
  expire(beforeMs: number, onDropped: () => void): void {
    for (const [packet, partial] of this.#partials) {
      if (partial.startedMs >= beforeMs) return;
      this.#remove(packet);
      onDropped();
    }
  }

  clear(): void {
    this.#partials.clear();
    this.#bytes = 0;
  }

  #remove(packet: number): void {
    const partial = this.#partials.get(packet);
    if (partial === undefined) return;
    this.#partials.delete(packet);
    this.#bytes -= partial.bytes.length;
  }
}
