import { type GroupId, groupOfRow, metaTags } from "#proto";
import { type Clock, invariant } from "#runtime";
import type { Batch, Engine, Range } from "#storage";
import type { HostLimits } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { FailStop } from "../io/fail-stop.ts";
import { disjoint, tagRange } from "../io/ranges.ts";
import { deleteSlice, inSlices } from "../io/slices.ts";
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
    inSlices(this.#parts.clock, this.#parts.failStop, () => {
      if (group.closed) return false;
      if (this.#parts.writer.holdsBackground) return "held";
      const more = next();
      if (!more) {
        group.endInstall();
        then();
      }
      return more;
    });
  }

  /** Completes an install synchronously. The remaining work needs only the marker and the staged chunks. */
  finish(group: Group): void {
    const next = this.#begin(group.group);
    while (next()) if (this.#parts.failStop.stopped) return;
    group.endInstall();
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
      const next = this.#begin(groupOfRow(row));
      while (next()) if (this.#parts.failStop.stopped) return;
      if (this.#parts.failStop.stopped) return;
    }
    let staged: Range | undefined = tagRange(metaTags.hostStaging);
    while (staged !== undefined && !this.#parts.failStop.stopped) {
      const batch = this.#parts.engine.batch();
      staged = deleteSlice(this.#parts.engine, staged, this.#parts.limits.sliceRows, batch);
      if (batch.size > 0) this.#parts.writer.writeUnsynced(batch);
    }
  }

  #begin(group: GroupId): () => boolean {
    return installer(this.#parts.engine, group, this.#parts.limits.sliceRows, (batch) =>
      this.#parts.writer.writeUnsynced(batch),
    );
  }
}

/**
 * Returns a function that runs one slice of an install and returns whether work remains (R13). The install
 * deletes the old rows, writes the staged rows, and finally writes the applied state and deletes the marker.
 * The marker and the staged chunks are kept until the end, so that the install can restart after a crash.
 */
function installer(
  engine: Engine,
  group: GroupId,
  sliceRows: number,
  write: (batch: Batch) => void,
): () => boolean {
  const marker = engine.get("meta", installMarkerRow(group));
  invariant(marker !== undefined, `group ${group}: install marker is missing`);
  const end = decodeEnd(marker);
  // The old and new ranges mostly coincide, and a second scan would have to skip all deleted rows in one
  // slice.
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
    if (end.splits !== undefined) batch.put("meta", splitsRow(group), splitsValue(end.splits));
    batch.delete("meta", installMarkerRow(group));
    for (let i = 0; i < end.chunks; i++) batch.delete("meta", stagingRow(group, i));
    write(batch);
    return false;
  };
}
