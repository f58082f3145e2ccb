import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { UsageError } from "../../args/setting.ts";
import { DevFailure } from "./failure.ts";
import type { ExistingCluster } from "./plan.ts";

const markerName = "dev.json";

/** The content of `dev.json`, next to the nodes' data directories. */
export interface Marker extends ExistingCluster {
  readonly format: 1;
  /** The process ID of the running supervisor, or 0. */
  readonly pid: number;
  /** The port of node 1. It is recorded once the cluster is ready, and can take further nodes. */
  readonly httpPort?: number;
  /** The nodes among the first `nodes` that are not members of the cluster, and do not start again. */
  readonly removed?: readonly string[];
}

/**
 * @returns undefined if the directory is missing or empty
 * @throws UsageError if `kvorum dev` did not create the directory's content
 * @throws DevFailure if another `kvorum dev` is using it
 */
export function readMarker(directory: string): Marker | undefined {
  // A first start that was killed may have left the marker's temporary file.
  if (!existsSync(directory) || readdirSync(directory).every((name) => name === `${markerName}.new`))
    return undefined;
  if (!existsSync(join(directory, markerName))) {
    throw new UsageError(
      `--data ${directory}: the directory is not empty and holds no dev cluster: use an empty or new directory`,
    );
  }
  const marker = parseMarker(directory);
  if (isRunningDev(marker.pid)) {
    throw new DevFailure(`--data ${directory} is in use by the dev cluster with process id ${marker.pid}`);
  }
  return marker;
}

/** @throws DevFailure unless a `kvorum dev` is using the directory */
export function readRunningMarker(directory: string): Marker {
  const marker = existsSync(join(directory, markerName)) ? parseMarker(directory) : undefined;
  if (marker !== undefined && isRunningDev(marker.pid)) return marker;
  throw new DevFailure(
    `no dev cluster is running in ${directory}: start one without --ephemeral, or pass its --data`,
  );
}

function parseMarker(directory: string): Marker {
  const path = join(directory, markerName);
  let marker: Marker;
  try {
    marker = JSON.parse(readFileSync(path, "utf8"));
  } catch {
    throw new UsageError(`${path} cannot be read: remove ${directory} to start over`);
  }
  if (marker.format !== 1) throw new UsageError(`${path} was written by another version of Kvorum`);
  return marker;
}

/** Replaces the marker atomically. */
export function writeMarker(directory: string, marker: Marker): void {
  const path = join(directory, markerName);
  writeFileSync(`${path}.new`, `${JSON.stringify(marker)}\n`);
  renameSync(`${path}.new`, path);
}

/** Removes only what `kvorum dev` created. */
export function wipe(directory: string): void {
  for (const name of existsSync(directory) ? readdirSync(directory) : []) {
    if (/^n\d+$/.test(name) || ["logs", "nats", markerName].includes(name)) {
      rmSync(join(directory, name), { recursive: true, force: true });
    }
  }
}

export interface NodePaths {
  readonly data: string;
  readonly log: string;
  /** The file that `kvorum dev add` creates to have the node started. */
  readonly startRequest: string;
}

export function nodePaths(directory: string, name: string): NodePaths {
  return {
    data: join(directory, name),
    log: join(directory, "logs", `${name}.log`),
    startRequest: join(directory, "logs", `${name}.requested`),
  };
}

export function natsFolder(directory: string): string {
  const folder = join(directory, "nats");
  mkdirSync(folder, { recursive: true });
  return folder;
}

/** The file with the NATS token, for the nodes and for routers that are started by hand. */
export function natsTokenPath(directory: string): string {
  return join(natsFolder(directory), "token");
}

/** Writes a file readable only by this user. An existing file is removed first, as its mode may be wider. */
export function writeSecret(path: string, secret: string): void {
  rmSync(path, { force: true });
  writeFileSync(path, secret, { mode: 0o600, flag: "wx" });
}

/** Keeps the previous run's log as `.1`, and discards the one before. Logs name keys, so they are private. */
export function rotateLog(path: string): void {
  const folder = join(path, "..");
  mkdirSync(folder, { recursive: true });
  chmodSync(folder, 0o700);
  if (existsSync(path)) renameSync(path, `${path}.1`);
}

/** Process IDs are reused, quickly in containers, so on Linux the command line is checked too. */
function isRunningDev(pid: number): boolean {
  if (pid === 0 || pid === process.pid) return false;
  try {
    process.kill(pid, 0);
  } catch {
    return false;
  }
  try {
    return readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0").includes("dev");
  } catch {
    return true;
  }
}
