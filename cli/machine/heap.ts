/** Sizes V8's heap in a running process. V8 reads these flags again at each use. @module */
import { constants, type PerformanceEntry, PerformanceObserver } from "node:perf_hooks";
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from "node:v8";
import { roomyBytes } from "./memory.ts";

const mebibyte = 2 ** 20;
/** The two semi-spaces of the young generation take at most a sixteenth of a node's budget (ADR 34). */
const budgetPerSemiSpace = 32;
/** The old generation grows by the least percentage once it would exceed this share of the budget. */
const oldGenerationShareMax = 0.35;
const growingPercentMin = 30;
const markingTriggerPercent = 80;
const streamSemiSpaceBytes = 16 * mebibyte;
/** On a small budget, the buffers may grow by this fraction of it between full collections (ADR 34). */
const budgetPerBufferGrowth = 32;
/** A stream's young buffers exceed that limit all the time, although they need no full collection. */
const fullCollectionIntervalMsMin = 5_000;
/** Node cuts small buffers from blocks of this size, and a buffer that is kept retains its block (ADR 34). */
const bufferPoolBytes = 4 * 1024;

/**
 * Lets the old generation grow to four times its live size, V8's own maximum, before a full collection; or to
 * twice that size on a small budget. By default V8 gives a slowly filling heap little headroom, so streaming
 * a snapshot causes several full collections per second. Each pauses the event loop for 5 to 25 ms, which
 * dominates request latency while a replica moves.
 *
 * Marking starts when most of that headroom is used. V8's own rule starts it as soon as the largest young
 * generation would not fit, which on a small budget is after nearly every scavenge.
 *
 * The main thread frees the memory of each compilation. V8's compiler threads do so only when no function
 * waits for them, so the first requests to a busy node would leave a peak of tens of MiB in the allocator.
 */
export function sizeHeapForServer(memoryBytes: number | undefined): void {
  const isRoomy = memoryBytes === undefined || memoryBytes >= roomyBytes;
  const percentMax = isRoomy ? 300 : 100;
  setFlagsFromString(`--heap-growing-percent=${percentMax}`);
  setFlagsFromString(`--incremental-marking-soft-trigger=${markingTriggerPercent}`);
  setFlagsFromString("--no-maglev-destroy-on-background");
  Buffer.poolSize = bufferPoolBytes;
  if (memoryBytes === undefined) return;
  limitOldGeneration(memoryBytes, percentMax);
  limitSemiSpace(memoryBytes / budgetPerSemiSpace);
  if (!isRoomy) limitBufferGrowth(memoryBytes / budgetPerBufferGrowth);
}

/**
 * Keeps the memory of a long stream near its live size. By default V8 lets the heap grow to four times that
 * size on a machine with free memory.
 */
export function sizeHeapForStream(): void {
  setFlagsFromString("--heap-growing-percent=30");
  limitSemiSpace(streamSemiSpaceBytes);
}

/** By how much the heap may grow between two full collections, and stay within its share of the budget. */
export function growingPercentOf(liveBytes: number, memoryBytes: number, percentMax: number): number {
  const percent = Math.floor(100 * ((oldGenerationShareMax * memoryBytes) / liveBytes - 1));
  return Math.min(percentMax, Math.max(growingPercentMin, percent));
}

/** Thousands of replicas take hundreds of MiB of heap, and four times that would exceed the budget. */
function limitOldGeneration(memoryBytes: number, percentMax: number): void {
  let percent = percentMax;
  new PerformanceObserver((list) => {
    if (!list.getEntries().some(isFullCollection)) return;
    const allowed = growingPercentOf(getHeapStatistics().used_heap_size, memoryBytes, percentMax);
    if (allowed === percent) return;
    percent = allowed;
    setFlagsFromString(`--heap-growing-percent=${percent}`);
  }).observe({ type: "gc" });
}

/**
 * V8 doubles a semi-space up to a limit that it derives from the host's memory. That limit is fixed when the
 * process starts, so the growth is turned off instead, whenever another doubling would exceed `bytesMax`. It
 * is turned on again after V8 has shrunk an idle heap.
 */
function limitSemiSpace(bytesMax: number): void {
  let growthFactor: 1 | 2 = 2;
  const adjust = (): void => {
    const allowed = 2 * semiSpaceBytes() <= bytesMax ? 2 : 1;
    if (allowed === growthFactor) return;
    growthFactor = allowed;
    setFlagsFromString(`--semi-space-growth-factor=${growthFactor}`);
  };
  adjust();
  new PerformanceObserver(adjust).observe({ type: "gc" });
}

/** `space_size` cannot be used, because it includes the second semi-space only while that is committed. */
function semiSpaceBytes(): number {
  const space = getHeapSpaceStatistics().find(({ space_name: name }) => name === "new_space");
  return space === undefined ? 0 : space.space_used_size + space.space_available_size;
}

/**
 * A buffer that survives two scavenges is freed only by a full collection. V8 starts one after 64 MiB of them
 * whatever the budget, and the allocator then keeps that peak. This function requests one after `bytesMax`.
 * It lowers V8's trigger instead of calling `gc`, so that the marking stays incremental; the collection
 * therefore also waits until the old generation has grown a little, as it does under any load.
 */
function limitBufferGrowth(bytesMax: number): void {
  let last = { atMs: 0, bufferBytes: Number.POSITIVE_INFINITY };
  let triggerPercent: 0 | 1 = 0;
  new PerformanceObserver((list) => {
    const nowMs = performance.now();
    const bufferBytes = getHeapStatistics().external_memory;
    if (list.getEntries().some(isFullCollection)) last = { atMs: nowMs, bufferBytes };
    // V8 frees the buffers on another thread, after the collection has ended.
    last.bufferBytes = Math.min(last.bufferBytes, bufferBytes);
    const isDue =
      bufferBytes - last.bufferBytes > bytesMax && nowMs - last.atMs > fullCollectionIntervalMsMin;
    const wanted = isDue ? 1 : 0;
    if (wanted === triggerPercent) return;
    triggerPercent = wanted;
    // The percentage of the old generation's headroom at which marking starts; 0 leaves the usual one.
    setFlagsFromString(`--incremental-marking-hard-trigger=${triggerPercent}`);
  }).observe({ type: "gc" });
}

function isFullCollection(entry: PerformanceEntry): boolean {
  const { detail } = entry as PerformanceEntry & { readonly detail: { readonly kind: number } };
  return detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR;
}
