/**
 * Compares two reports of one replica (R33).
 * @module
 */
import {
  compareBytes,
  type DeletedEdge,
  type HistoryReport,
  type HistoryShape,
  isSameEpoch,
  type LoadReport,
  noBytes,
  type PeerReport,
  type ReplicaCpu,
  type ReplicaReport,
  type SplitHint,
  temperatureOf,
} from "#proto";

/** A lag that crosses this many entries is always reported, so that a replica that catches up is noticed. */
export const nearlyCaughtUpLag = 64;

/** A smaller change of a replica's CPU time is not reported. */
const coresChangeMin = 0.001;

export function liveBytes({
  bytes,
  versionBytes = 0,
}: {
  readonly bytes: number;
  readonly versionBytes?: number;
}): number {
  return Math.round(bytes) - Math.round(versionBytes);
}

/** Whether a change is worth reporting. Small changes of sizes, rates and lags are not. */
export function differs(previous: ReplicaReport, now: ReplicaReport): boolean {
  return stateDiffers(previous, now) || trafficDiffers(previous, now);
}

/** Like `differs`, but ignores rates and lags, which every request changes. */
export function stateDiffers(previous: ReplicaReport, now: ReplicaReport): boolean {
  if (previous.replicaId !== now.replicaId || previous.term !== now.term || previous.state !== now.state)
    return true;
  if (previous.confVersion !== now.confVersion || hintDiffers(previous.load?.splitHint, now.load?.splitHint))
    return true;
  const a = previous.lead;
  const b = now.lead;
  if (a === undefined || b === undefined) return a !== b;
  if (!isSameEpoch(a.descriptor.epoch, b.descriptor.epoch)) return true;
  if (a.peers.length !== b.peers.length) return true;
  if (a.frozen?.index !== b.frozen?.index || a.frozen?.everywhere !== b.frozen?.everywhere) return true;
  if (a.snapshots?.oldest !== b.snapshots?.oldest || a.snapshots?.count !== b.snapshots?.count) return true;
  if (a.rooted !== b.rooted || a.historySerial !== b.historySerial) return true;
  return (
    a.isOneKey !== b.isOneKey ||
    historyDiffers(a.history, b.history) ||
    shapeDiffers(a.shape, b.shape) ||
    hintDiffers(a.splitHint, b.splitHint) ||
    differsEnough(a.bytes, b.bytes, 4_096) ||
    differsEnough(liveBytes(a), liveBytes(b), 4_096) ||
    differsEnough(a.keys, b.keys, 10) ||
    (a.keys === 0) !== (b.keys === 0) ||
    b.peers.some((peer, i) => peerDiffers(a.peers[i], peer))
  );
}

/** The size of the versions in a shard's window. */
export function keptBytes(history: HistoryReport | undefined): number {
  return history?.buckets.reduce((sum, { bytes }) => sum + bytes, 0) ?? 0;
}

/** A written shard reports its history at least this often, because placement derives its rate of growth. */
const historyAgeMicrosMax = 60_000_000;

function newestMicros(history: HistoryReport | undefined): number {
  return history?.recent.untilMicros ?? 0;
}

function historyDiffers(previous: HistoryReport | undefined, now: HistoryReport | undefined): boolean {
  if (previous?.sinceMicros !== now?.sinceMicros || previous?.limitedBy !== now?.limitedBy) return true;
  if (newestMicros(now) - newestMicros(previous) > historyAgeMicrosMax) return true;
  if (differsEnough(previous?.recent.bytes ?? 0, now?.recent.bytes ?? 0, 4_096)) return true;
  return differsEnough(keptBytes(previous), keptBytes(now), 4_096);
}

function trafficDiffers(previous: ReplicaReport, now: ReplicaReport): boolean {
  if (loadDiffers(previous.load, now.load)) return true;
  const a = previous.lead;
  const b = now.lead;
  if (a === undefined || b === undefined) return false;
  return (
    a.copiedBytes !== b.copiedBytes ||
    differsEnough(a.writesPerSecond, b.writesPerSecond, 5) ||
    differsEnough(a.readsPerSecond, b.readsPerSecond, 5) ||
    b.peers.some(({ lag }, i) => lagDiffers(a.peers[i]?.lag ?? 0, lag))
  );
}

function loadDiffers(previous: LoadReport | undefined, now: LoadReport | undefined): boolean {
  if (previous === undefined || now === undefined) return previous !== now;
  return (
    previous.version !== now.version ||
    previous.indivisible !== now.indivisible ||
    differsEnough(previous.writesPerSecond, now.writesPerSecond, 5) ||
    differsEnough(previous.readsPerSecond, now.readsPerSecond, 5) ||
    differsEnough(previous.missesPerSecond ?? 0, now.missesPerSecond ?? 0, 5) ||
    differsEnough(previous.sustainedPerSecond, now.sustainedPerSecond, 5) ||
    cpuDiffers(previous.cpu, now.cpu)
  );
}

function cpuDiffers(previous: ReplicaCpu | undefined, now: ReplicaCpu | undefined): boolean {
  if (previous === undefined || now === undefined) return previous !== now;
  return (
    differsEnough(previous.leaderCores, now.leaderCores, coresChangeMin) ||
    differsEnough(previous.applyCores, now.applyCores, coresChangeMin) ||
    differsEnough(previous.readCores, now.readCores, coresChangeMin)
  );
}

/** The lowest `cold_qps` is 1, and a shard's temperature is the sum over up to five replicas. */
export function temperatureDiffers({ load: previous }: ReplicaReport, { load: now }: ReplicaReport): boolean {
  if (previous === undefined || now === undefined) return false;
  const a = temperatureOf(previous);
  const b = temperatureOf(now);
  return (a === 0) !== (b === 0) || differsEnough(a, b, 0.15);
}

function hintDiffers(previous: SplitHint | undefined, now: SplitHint | undefined): boolean {
  if (previous === undefined || now === undefined) return previous !== now;
  const same = previous.by === now.by && previous.ways === now.ways && previous.blocked === now.blocked;
  const a = previous.boundaries;
  const b = now.boundaries;
  return !same || a.length !== b.length || a.some((key, i) => compareBytes(key, b[i] ?? noBytes) !== 0);
}

function shapeDiffers(previous: HistoryShape | undefined, now: HistoryShape | undefined): boolean {
  if (previous === undefined || now === undefined) return previous !== now;
  return (
    previous.isHalfFull !== now.isHalfFull ||
    compareBytes(previous.boundary ?? noBytes, now.boundary ?? noBytes) !== 0 ||
    compareBytes(previous.largestKey ?? noBytes, now.largestKey ?? noBytes) !== 0 ||
    edgeDiffers(previous.head, now.head) ||
    edgeDiffers(previous.tail, now.tail)
  );
}

function edgeDiffers(previous: DeletedEdge | undefined, now: DeletedEdge | undefined): boolean {
  if (previous === undefined || now === undefined) return previous !== now;
  return (
    compareBytes(previous.boundary, now.boundary) !== 0 || differsEnough(previous.bytes, now.bytes, 4_096)
  );
}

function peerDiffers(previous: PeerReport | undefined, now: PeerReport): boolean {
  if (previous === undefined || previous.replicaId !== now.replicaId) return true;
  return previous.active !== now.active || previous.state !== now.state;
}

/** A lag that reaches zero is always reported, so that a check for full replication needs no further load. */
function lagDiffers(previous: number, now: number): boolean {
  return (
    (now === 0 && previous > 0) ||
    previous > nearlyCaughtUpLag !== now > nearlyCaughtUpLag ||
    differsEnough(previous, now, 128)
  );
}

/** Whether two values differ by more than `minimum` and by more than a tenth of the larger one. */
function differsEnough(a: number, b: number, minimum: number): boolean {
  return Math.abs(a - b) > Math.max(minimum, Math.max(a, b) / 10);
}
