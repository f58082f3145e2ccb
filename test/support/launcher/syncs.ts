/** Traces the disk syncs of a process with strace. @module */
import { spawn, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { until } from "../wait.ts";
import type { Member } from "./cluster.ts";
import type { Scope } from "./scope.ts";

/** Why tracing is impossible on this machine, or undefined if it works. */
export function tracingUnavailable(): string | undefined {
  const tried = spawnSync("strace", ["-qq", "-e", "trace=none", "-o", "/dev/null", "true"]);
  if (tried.error !== undefined) return "strace is not installed";
  return tried.status === 0 ? undefined : `strace may not trace here: ${tried.stderr.toString().trim()}`;
}

export interface Sync {
  readonly startMs: number;
  readonly endMs: number;
  readonly path: string;
}

/** Starts tracing a running process. @returns a function that stops the trace and returns the syncs */
export async function traceSyncs(
  scope: Scope,
  member: Member,
  file: string,
): Promise<() => Promise<readonly Sync[]>> {
  const flags = ["-f", "-ttt", "-T", "-y", "-e", "trace=fdatasync,fsync", "-o", file];
  const child = spawn("strace", [...flags, "-p", `${member.process.pid}`], {
    stdio: ["ignore", "ignore", "pipe"],
  });
  let said = "";
  child.stderr.setEncoding("utf8").on("data", (text: string) => {
    said += text;
  });
  const gone = new Promise((resolve) => child.once("exit", resolve));
  scope.defer(() => {
    child.kill("SIGKILL");
  });
  await until(`strace follows ${member.name}`, () => /attached/.test(said));
  return async () => {
    child.kill("SIGINT");
    await gone;
    return parse(readFileSync(file, "utf8"));
  };
}

/**
 * Parses lines such as `123 1795.25 fdatasync(20</d/000009.log>) = 0 <0.001>`. strace splits a line in two
 * when another thread interleaves.
 */
function parse(text: string): readonly Sync[] {
  const syncs: Sync[] = [];
  const begun = new Map<string, { startMs: number; path: string }>();
  for (const line of text.split("\n")) {
    const head = /^(\d+)\s+(\d+\.\d+) (.*)$/.exec(line);
    if (head === null) continue;
    const [, thread = "", seconds = "", rest = ""] = head;
    const atMs = Number(seconds) * 1000;
    const path = /sync\(\d+<([^>]*)>/.exec(rest)?.[1];
    const tookMs = Number(/= 0 <(\d+\.\d+)>$/.exec(rest)?.[1] ?? Number.NaN) * 1000;
    if (path !== undefined && rest.includes("<unfinished")) begun.set(thread, { startMs: atMs, path });
    else if (path !== undefined && !Number.isNaN(tookMs))
      syncs.push({ startMs: atMs, endMs: atMs + tookMs, path });
    else if (rest.includes("sync resumed>") && !Number.isNaN(tookMs)) {
      const start = begun.get(thread);
      if (start !== undefined) syncs.push({ ...start, endMs: start.startMs + tookMs });
    }
  }
  return syncs;
}
