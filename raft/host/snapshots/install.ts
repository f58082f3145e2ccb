import { type GroupId, groupOfRow, metaTags } from "#proto";
import { type Clock, invariant } from "#runtime";
import type { Batch, Engine, Range } from "#storage";
import type { HostLimits } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { FailStop } from "../io/fail-stop.ts";
import { disjoint, tagRange } from "../io/ranges.ts";
import { deleteSlice, inSlices } from "../io/slices.ts";
import type { Writer } from "../io/writer.ts";
import { appliedRow, appliedValue } from "../log/rows.ts";
import { markRow, stagingRow } from "./rows.ts";
import { decodeBlock, decodeEnd } from "./wire.ts";

/** Puts received snapshots in the place of what replicas had, behind a synced mark (R4). */
export class Installs {
  readonly #engine: Engine;
  readonly #clock: Clock;
  readonly #limits: HostLimits;
  readonly #writer: Writer;
  readonly #failStop: FailStop;

  constructor(parts: {
    readonly engine: Engine;
    readonly clock: Clock;
    readonly limits: HostLimits;
    readonly writer: Writer;
    readonly failStop: FailStop;
  }) {
    this.#engine = parts.engine;
    this.#clock = parts.clock;
    this.#limits = parts.limits;
    this.#writer = parts.writer;
    this.#failStop = parts.failStop;
  }

  /** The mark is durable: slice after slice, other groups turning in between (R13). `then` runs at the end. */
  run(group: Group, then: () => void): void {
    const next = this.#begin(group.group);
    inSlices(this.#clock, this.#failStop, () => {
      if (group.closed) return false;
      const more = next();
      if (!more) {
        group.endInstall();
        then();
      }
      return more;
    });
  }

  /** Likewise, at once: what is left to do depends on nothing else. */
  finish(group: Group): void {
    const next = this.#begin(group.group);
    while (next()) if (this.#failStop.stopped) return;
    group.endInstall();
  }

  /**
   * At the start: goes on with the installs that a crash broke off, then drops what streams had staged, which
   * nobody will continue. Nothing turns yet, so no slices. After a write that failed nothing is written any more
   * (R8), so that no loop here would end.
   */
  recover(): void {
    for (;;) {
      const [row] = this.#engine.scan(tagRange(metaTags.hostInstalling), { limit: 1 }).rows;
      if (row === undefined) break;
      const next = this.#begin(groupOfRow(row));
      while (next()) if (this.#failStop.stopped) return;
      if (this.#failStop.stopped) return;
    }
    let staged: Range | undefined = tagRange(metaTags.hostStaging);
    while (staged !== undefined && !this.#failStop.stopped) {
      const batch = this.#engine.batch();
      staged = deleteSlice(this.#engine, staged, this.#limits.sliceRows, batch);
      if (batch.size > 0) this.#writer.writeUnsynced(batch);
    }
  }

  #begin(group: GroupId): () => boolean {
    return installer(this.#engine, group, this.#limits.sliceRows, (batch) =>
      this.#writer.writeUnsynced(batch),
    );
  }
}

/**
 * The work behind a durable mark, in slices (R13): each call does one and says whether more is left. The old
 * rows go, the staged ones come, then the applied row, and the mark is taken away. A crash begins it anew from
 * the mark and the staged rows, which stay to the end.
 */
function installer(
  engine: Engine,
  group: GroupId,
  sliceRows: number,
  write: (batch: Batch) => void,
): () => boolean {
  const mark = engine.get("meta", markRow(group));
  invariant(mark !== undefined, `group ${group}: an install without its mark`);
  const end = decodeEnd(mark);
  // The old ranges and the new are mostly the same: a second scan would step over all deleted rows at once.
  const toClear = disjoint(end.ranges);
  let chunk = 0;
  return () => {
    const range = toClear.shift();
    const batch = engine.batch();
    if (range !== undefined) {
      const left = deleteSlice(engine, range, sliceRows, batch);
      if (left !== undefined) toClear.unshift(left);
      if (batch.size > 0) write(batch);
      return true;
    }
    if (chunk < end.chunks) {
      const body = engine.get("meta", stagingRow(group, chunk));
      invariant(body !== undefined, `group ${group}: staged chunk ${chunk} is missing`);
      const block = decodeBlock(body);
      for (let i = 0; i + 1 < block.rows.length; i += 2) {
        batch.put(block.family, block.rows[i] ?? new Uint8Array(0), block.rows[i + 1] ?? new Uint8Array(0));
      }
      chunk += 1;
      if (batch.size > 0) write(batch);
      return true;
    }
    batch.put("meta", appliedRow(group), appliedValue(end.meta));
    batch.delete("meta", markRow(group));
    for (let i = 0; i < end.chunks; i++) batch.delete("meta", stagingRow(group, i));
    write(batch);
    return false;
  };
}
