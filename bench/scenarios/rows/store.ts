/** Stores that are filled directly, without a node, and that can be kept between runs. @module */
import { execFile } from "node:child_process";
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import type { Kvorum } from "#client";
import type { Run } from "../../run.ts";

export const rowValueBytes = 100;

export interface Fill {
  readonly keyspace: number;
  readonly rows: number;
  readonly valueBytes: number;
}

export interface StoreJob {
  /** The built checkout whose storage module does the job. */
  readonly checkout: string;
  readonly directory: string;
  readonly memoryMib: number;
  readonly fill: Fill;
}

/** The default keyspace is the first, so its serial is also its id. */
export async function defaultKeyspaceId({ admin }: Kvorum): Promise<number> {
  const id = (await admin.listKeyspaces()).find(({ name }) => name === "default")?.serial;
  if (id === undefined) throw new Error("the cluster has no default keyspace");
  return id;
}

export async function runStoreJob({ scope }: Run, job: StoreJob): Promise<void> {
  const program = fileURLToPath(new URL("./process.js", import.meta.url));
  const running = promisify(execFile)(process.execPath, [program, JSON.stringify(job)]);
  running.child.stderr?.pipe(process.stderr);
  scope.defer(() => void running.child.kill());
  await running;
}

/** Fills a directory, unless an earlier run has left it complete in `--keep-stores`. @returns its path */
export async function filledOnce(
  run: Run,
  name: string,
  fill: (directory: string) => Promise<unknown>,
): Promise<string> {
  const directory = resolve(run.keepStores ?? run.directory, name);
  const marker = join(directory, "filled");
  if (existsSync(marker)) return directory;
  run.log(`filling ${directory}`);
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory, { recursive: true });
  await fill(directory);
  writeFileSync(marker, "");
  run.log(`filled ${directory}`);
  return directory;
}
