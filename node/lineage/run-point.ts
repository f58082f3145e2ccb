import type { BootId, FieldReader } from "#proto";
import type { SyncPoint } from "#transport";

/** A sync point with the run that reached it. A run is the lifetime of one process on a data directory. */
export interface RunPoint extends SyncPoint {
  readonly boot: BootId;
}

export function runPointFields({ boot, sequence, check }: RunPoint): readonly unknown[] {
  return [boot, sequence, check];
}

/** @throws ProtocolError */
export function readRunPoint(f: FieldReader): RunPoint {
  return { boot: f.text(), sequence: f.integer(), check: f.integer() };
}
