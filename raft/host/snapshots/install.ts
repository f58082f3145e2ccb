import { type GroupId, groupOfRow, metaTags } from "#proto";
import type { Clock } from "#runtime";
import type { Engine, Range } from "#storage";
import type { HostLimits } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { FailStop } from "../io/fail-stop.ts";
import { tagRange } from "../io/ranges.ts";
import { deleteSlice, inSlices, type Slice } from "../io/slices.ts";
import type { Writer } from "../io/writer.ts";
import { installer } from "./installer.ts";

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
    for (let work = next(); work() && !this.#parts.failStop.stopped;) work = next();
  }

  #begin(group: GroupId): Slice {
    return installer(this.#parts.engine, group, this.#parts.limits.sliceRows, (batch) =>
      this.#parts.writer.writeUnsynced(batch),
    );
  }
}
