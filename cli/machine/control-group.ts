/**
 * Reads the limits of the process's control group. `process.constrainedMemory()` does not serve: it ignores
 * the group's ancestors, and takes a reservation of version 1 (`memory.soft_limit_in_bytes`) for a limit.
 * @module
 */
import { readFileSync } from "node:fs";
import { posix } from "node:path";

/** In bytes. Without a limit, a value is infinite or beyond the host's memory. */
export interface MemoryLimits {
  readonly limitBytes: number;
  /** The lowest limit of the ancestors, which the group may share with others. */
  readonly sharedLimitBytes: number;
}

/** @param root - the root of the file system */
export function controlGroupLimits(root = "/"): MemoryLimits {
  const read = (...path: string[]): string => readOrEmpty(posix.join(...path));
  const { folders, isV1 } = controlGroupOf("memory", root);
  // Above `memory.high`, the kernel throttles the process.
  const files = isV1 ? ["memory.limit_in_bytes"] : ["memory.max", "memory.high"];
  const [limitBytes = Number.POSITIVE_INFINITY, ...above] = folders.map((folder) =>
    Math.min(...files.map((file) => bytesOf(read(folder, file)))),
  );
  // Version 1 also reports the limits of ancestors that a container cannot see.
  const [own] = folders;
  if (own !== undefined)
    above.push(bytesOf(/^hierarchical_memory_limit (.*)$/m.exec(read(own, "memory.stat"))?.[1]));
  return { limitBytes, sharedLimitBytes: Math.min(...above) };
}

export interface CpuQuota {
  readonly cores: number;
  /** The total length of the periods in which the group has used all of its quota. */
  readonly throttledMs: number;
}

/**
 * The lowest CPU quota of the group and its ancestors; undefined without one.
 * @param root - the root of the file system
 */
export function cpuQuotaOf(root = "/"): CpuQuota | undefined {
  const { folders, isV1 } = controlGroupOf("cpu", root);
  let lowest: CpuQuota | undefined;
  for (const folder of folders) {
    const read = (file: string): string => readOrEmpty(posix.join(folder, file));
    const limit = isV1 ? `${read("cpu.cfs_quota_us")} ${read("cpu.cfs_period_us")}` : read("cpu.max");
    // No quota reads as "max" or "-1".
    const [quotaUs = 0, periodUs = 0] = limit.trim().split(/\s+/).map(Number);
    const cores = quotaUs / periodUs;
    if (!(cores > 0 && cores < (lowest?.cores ?? Number.POSITIVE_INFINITY))) continue;
    const periods = Number(/^nr_throttled (\d+)$/m.exec(read("cpu.stat"))?.[1] ?? 0);
    lowest = { cores, throttledMs: (periods * periodUs) / 1000 };
  }
  return lowest;
}

/** Finds the folders of the process's group and of its visible ancestors, in that order. */
function controlGroupOf(controller: "cpu" | "memory", root: string): { folders: string[]; isV1: boolean } {
  const groups = readOrEmpty(posix.join(root, "proc/self/cgroup"));
  // On a host with both versions, a controller belongs to version 1 if that lists it.
  const v1 = new RegExp(`^\\d+:(?:[^:\\n]*,)?${controller}(?:,[^:\\n]*)?:(.*)$`, "m").exec(groups)?.[1];
  const group = v1 ?? /^0::(.*)$/m.exec(groups)?.[1];
  const isV1 = v1 !== undefined;
  if (group === undefined) return { folders: [], isV1 };
  const mountinfo = readOrEmpty(posix.join(root, "proc/self/mountinfo"));
  const folders = foldersOf(group, mountinfo, isV1 ? controller : undefined);
  return { folders: folders.map((folder) => posix.join(root, folder)), isV1 };
}

/** @param controller - undefined for version 2, which has one mount for all */
function foldersOf(group: string, mountinfo: string, controller: string | undefined): string[] {
  for (const line of mountinfo.split("\n")) {
    const [head = "", tail = ""] = line.split(" - ");
    const [type, , options = ""] = tail.split(" ");
    const isMount = controller
      ? type === "cgroup" && options.split(",").includes(controller)
      : type === "cgroup2";
    if (!isMount) continue;
    // A container's mount shows only a subtree, which begins at `top`.
    const [top = "/", mountPoint = ""] = head.split(" ").slice(3).map(unescaped);
    const names = posix.relative(top, group).split("/").filter(Boolean);
    if (names[0] === "..") continue;
    return [...names, ""].map((_, up) => posix.join(mountPoint, ...names.slice(0, names.length - up)));
  }
  return [];
}

/** mountinfo writes spaces and backslashes in octal. */
function unescaped(field: string): string {
  return field.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)));
}

function bytesOf(text = ""): number {
  return /^\d+$/.test(text.trim()) ? Number(text) : Number.POSITIVE_INFINITY;
}

/** Other systems than Linux have none of these files, and a group without the controller has no limits. */
export function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}
