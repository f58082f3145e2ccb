/** Simulates slow disk syncs for both systems. @module */
import { SlowDisk } from "#test/support";

/**
 * For programs that sync through the C library, as Node and RocksDB do.
 * @returns the variables that preload a library, which is compiled into `directory`
 */
export function slowSyncEnvironment(directory: string, delayMs: number): Readonly<Record<string, string>> {
  if (delayMs === 0) return {};
  const disk = new SlowDisk(directory);
  disk.setDelays({ readMs: 0, syncMs: delayMs });
  return disk.environment;
}

/**
 * For Go programs, which make system calls directly. `strace` delays only their syncs, and the program
 * remains our direct child. Overlapping syncs of one process would delay each other slightly.
 * @returns the prefix for the command
 */
export function slowSyncTracer(delayMs: number): readonly string[] {
  if (delayMs === 0) return [];
  const syncs = "fsync,fdatasync";
  const delay = `inject=${syncs}:delay_exit=${Math.round(delayMs * 1000)}`;
  return [
    "strace",
    "-D",
    "-f",
    "--seccomp-bpf",
    "-qq",
    "-o",
    "/dev/null",
    "-e",
    `trace=${syncs}`,
    "-e",
    delay,
  ];
}
