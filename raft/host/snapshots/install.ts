import { type GroupId, groupOfRow, metaTags } from "#proto";
import { type Clock, invariant } from "#runtime";
import type { Batch, Engine, Range } from "#storage";
import type { HostLimits } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { FailStop } from "../io/fail-stop.ts";
import { disjoint, tagRange } from "../io/ranges.ts";
import { deleteSlice, inSlices, type Slice } from "../io/slices.ts";
import type { Writer } from "../io/writer.ts";
import { appliedRow, appliedValue, splitsRow, splitsValue } from "../log/rows.ts";
import { installMarkerRow, stagingRow } from "./rows.ts";
import { decodeBlock, decodeEnd } from "./wire.ts";

interface InstallsParts {
  readonly engine: Engine;
  readonly clock: Clock;
  readonly limits: HostLimits;
  readonly writer: Writer;
  readonly failStop: FailStop;
}

/** Replaces a replica's state with a received snapshot, after the install marker has been synced (R4). */
export class Installs {
  readonly #parts: InstallsParts;

  constructor(parts: InstallsParts) {
    this.#parts = parts;
  }

  /** Installs in slices, so other groups keep running (R13), then calls `then`. The marker must be synced. */
  run(group: Group, then: () => void): void {
    const next = this.#begin(group.group);
    inSlices(this.#parts, () => {
      if (group.closed) return () => false;
      const work = next();
      return () => {
        if (work()) return true;
        group.endInstall();
        then();
        return false;
      };
    });
  }

  /** Completes an install synchronously. The remaining work needs only the marker and the staged chunks. */
  finish(group: Group): void {
    this.#runAtOnce(group.group);
    if (!this.#parts.failStop.stopped) group.endInstall();
  }

  /**
   * At start-up, completes interrupted installs and deletes the chunks of interrupted streams. No group is
   * running yet, so there is no need to yield. The loops check for a stop because the engine ignores writes
   * after a failed one (R8), and they would otherwise never end.
   */
  recover(): void {
    for (;;) {
      const [row] = this.#parts.engine.scan(tagRange(metaTags.hostInstalling), { limit: 1 }).rows;
      if (row === undefined) break;
      this.#runAtOnce(groupOfRow(row));
      if (this.#parts.failStop.stopped) return;
    }
    let staged: Range | undefined = tagRange(metaTags.hostStaging);
    while (staged !== undefined && !this.#parts.failStop.stopped) {
      const batch = this.#parts.engine.batch();
      staged = deleteSlice(this.#parts.engine, staged, this.#parts.limits.sliceRows, batch);
      if (batch.size > 0) this.#parts.writer.writeUnsynced(batch);
    }
  }

  #runAtOnce(group: GroupId): void {
    const next = this.#begin(group);
    for (let work = next(); work() && !this.#parts.failStop.stopped; ) work = next();
  }

  #begin(group: GroupId): Slice {
    return installer(this.#parts.engine, group, this.#parts.limits.sliceRows, (batch) =>
      this.#parts.writer.writeUnsynced(batch),
    );
  }
}

/**
 * Returns the slices of an install (R13). It deletes the old rows, writes the staged rows, and finally writes
 * the applied state and deletes the marker.
 * The marker and the staged chunks are kept until the end, so that the install can restart after a crash.
 */
function installer(engine: Engine, group: GroupId, sliceRows: number, write: (batch: Batch) => void): Slice {
  const marker = engine.get("meta", installMarkerRow(group));
  invariant(marker !== undefined, `group ${group}: install marker is missing`);
  const end = decodeEnd(marker);
  // The old and new ranges mostly coincide, and a second scan would have to skip all deleted rows in one
  // slice.
  const toClear = disjoint(end.ranges);
  let chunk = 0;
  return () => {
    const range = toClear[0];
    const batch = engine.batch();
    if (range !== undefined) {
      const left = deleteSlice(engine, range, sliceRows, batch);
      return () => {
        if (left === undefined) toClear.shift();
        else toClear[0] = left;
        if (batch.size > 0) write(batch);
        return true;
      };
    }
    if (chunk < end.chunks) {
      const body = engine.get("meta", stagingRow(group, chunk));
      invariant(body !== undefined, `group ${group}: staged chunk ${chunk} is missing`);
      const block = decodeBlock(body);
      for (let i = 0; i + 1 < block.rows.length; i += 2) {
        batch.put(block.family, block.rows[i] ?? new Uint8Array(0), block.rows[i + 1] ?? new Uint8Array(0));
      }
      return () => {
        chunk += 1;
        if (batch.size > 0) write(batch);
        return true;
      };
    }
    batch.put("meta", appliedRow(group), appliedValue(end.meta));
    if (end.splits !== undefined) batch.put("meta", splitsRow(group), splitsValue(end.splits));
    batch.delete("meta", installMarkerRow(group));
    for (let i = 0; i < end.chunks; i++) batch.delete("meta", stagingRow(group, i));
    return () => {
      write(batch);
      return false;
    };
  };
}
