/**
 * The default of `--memory`, and what follows from the budget outside storage (ADR 34).
 * @module
 */
import { totalmem } from "node:os";
import { memoryBytesMin } from "../args/flags.ts";
import { controlGroupLimits, type MemoryLimits } from "./control-group.ts";

const mebibyte = 2 ** 20;
/** Below this budget, a node spends CPU time to save memory. */
export const roomyBytes: number = 1024 * mebibyte;
/** For a supervisor, and the nats-server of `kvorum dev`. */
const supervisorBytes = 128 * mebibyte;

export interface MachineMemory extends MemoryLimits {
  readonly totalBytes: number;
}

export function machineMemory(): MachineMemory {
  return { totalBytes: totalmem(), ...controlGroupLimits() };
}

/**
 * The budget of each node: a share of the container's limit, or else of half of the host's memory. The other
 * half is left to the page cache and other programs. A limit on an ancestor only lowers the budget, because
 * it may cover all programs of the host. The budget is never below the least one, so that a small machine
 * still starts.
 * @param supervised - the number of nodes that a supervisor starts; undefined for a node on its own
 */
export function defaultMemoryBytes(
  { totalBytes, limitBytes, sharedLimitBytes }: MachineMemory,
  supervised?: number,
): number {
  const reserved = supervised === undefined ? 0 : supervisorBytes;
  const own = limitBytes < totalBytes ? limitBytes - reserved : totalBytes / 2;
  const available = Math.min(own, sharedLimitBytes - reserved);
  return Math.max(memoryBytesMin, Math.floor(available / (supervised ?? 1) / mebibyte) * mebibyte);
}

/** The flag with which a supervisor passes the budget to each of its `nodes`. */
export function memoryFlags(givenBytes: number | undefined, nodes: number): readonly string[] {
  return ["--memory", String(givenBytes ?? defaultMemoryBytes(machineMemory(), nodes))];
}

/**
 * Configures glibc's allocator for the budget in a node's `flags`. glibc reads the variables only at process
 * start, so the unit of a single node sets those of a large budget itself, and the image the first. Other
 * systems ignore them.
 *
 * - Threads share two arenas. An arena keeps most of its peak size, so with one for each thread, resident
 *   memory rises to the sum of all threads' peaks.
 * - Huge pages save the faults of memory that is allocated and freed constantly, but add about 100 MiB.
 * - A small budget fixes the size above which a block is mapped by itself, and is returned to the system when
 *   freed. glibc would raise it from 128 KiB to the largest freed block, so that each copy of a replica could
 *   enlarge the arenas permanently.
 */
export function allocatorEnvironment(flags: readonly string[]): Readonly<Record<string, string>> {
  const isSmall = Number(flags[flags.indexOf("--memory") + 1]) < roomyBytes;
  const tunables = isSmall ? "glibc.malloc.mmap_threshold=131072" : "glibc.malloc.hugetlb=1";
  return { MALLOC_ARENA_MAX: "2", GLIBC_TUNABLES: tunables };
}
