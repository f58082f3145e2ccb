/** Simulates slow disk syncs for both systems. @module */
import { execFileSync } from "node:child_process";
import { join } from "node:path";

/**
 * For programs that sync through the C library, as Node and RocksDB do. Compiles `slow-sync.c` into
 * `directory`.
 * @returns the variables that preload it
 */
export function slowSyncEnvironment(
  root: string,
  directory: string,
  delayMs: number,
): Readonly<Record<string, string>> {
  if (delayMs === 0) return {};
  const library = join(directory, "slow-sync.so");
  const source = join(root, "bench/servers/slow-sync.c");
  execFileSync("cc", ["-shared", "-fPIC", "-O2", "-Wall", "-Werror", "-o", library, source]);
  return { LD_PRELOAD: library, SLOW_SYNC_US: String(Math.round(delayMs * 1000)) };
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
