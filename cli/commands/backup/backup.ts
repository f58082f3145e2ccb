import { createReadStream, existsSync } from "node:fs";
import { mkdir, mkdtemp, open, rename, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { plural } from "#runtime";
import { type Api, openApi } from "../../api/api.ts";
import { fetchAll } from "../../api/documents.ts";
import { basePath, pastMicros } from "../../api/keys.ts";
import type { Query } from "../../api/request.ts";
import { hasCode, withSnapshot } from "../../api/snapshots.ts";
import { consistent, json, keyspace } from "../../args/flags.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { checkPart, type PartHead, PartOrder, partPath, partsIn, writePart } from "./parts.ts";

/** The file that marks a backup as complete. */
export const completeName = "backup.json";
/** Back-off before each retry of a part. A retry reads the whole part again. */
const pausesMs = [200, 1_000, 5_000];

interface BackedUp {
  readonly keyspace: string;
  readonly parts: number;
  readonly keys: number;
  /** The times of the oldest and the newest snapshot among its parts. */
  readonly from: string;
  readonly to: string;
  /** All parts of all keyspaces show the same point in time. */
  readonly consistent?: true;
}

/** Receives the file of a complete part. */
type PartSink = (path: string) => Promise<void>;

/** `kvorum backup DIR|-` */
export const backup: Run = (context) => {
  const [target = ""] = context.args;
  return target === "-" ? toStdout(context) : toFolder(context, target);
};

async function toFolder(context: Context, folder: string): Promise<number> {
  const complete = join(folder, completeName);
  if (existsSync(complete)) {
    throw new CommandError(
      exitCodes.failed,
      `${folder} already holds a complete backup: use another directory`,
    );
  }
  const done = await backUp(context, folder, async () => {});
  const file = await open(`${complete}.unfinished`, "w");
  await file.write(completeLine(done));
  await file.sync();
  await file.close();
  await rename(`${complete}.unfinished`, complete);
  const { io, values } = context;
  const lines = done.map(({ keyspace: name, parts, keys, from, to }) => {
    return `${name}: ${plural(keys, "key")} in ${plural(parts, "part")}, as of ${from}${from === to ? "" : ` to ${to}`}\n`;
  });
  io.out(values.get(json, false) ? completeLine(done) : lines.join(""));
  return exitCodes.ok;
}

/** Buffers each part in a file, because a partial one could not be taken back from stdout. */
async function toStdout(context: Context): Promise<number> {
  const { io } = context;
  const folder = await mkdtemp(join(tmpdir(), "kvorum-backup-"));
  try {
    const done = await backUp(context, folder, async (path) => {
      for await (const chunk of createReadStream(path)) {
        io.out(chunk as Uint8Array);
        await io.flushed();
      }
      await rm(path);
    });
    io.out(completeLine(done));
    return exitCodes.ok;
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

function completeLine(keyspaces: readonly BackedUp[]): string {
  const parts = keyspaces.reduce((sum, one) => sum + one.parts, 0);
  return `${JSON.stringify({ complete: true, parts, keyspaces })}\n`;
}

async function backUp(context: Context, folder: string, take: PartSink): Promise<readonly BackedUp[]> {
  const api = openApi(context);
  const wanted = context.values.get(keyspace);
  const all = await fetchAll<"Keyspace">(api, "/v1/admin/keyspaces");
  const names = all.flatMap(({ name }) => (name === undefined ? [] : [name]));
  if (wanted !== undefined && !names.includes(wanted))
    throw new CommandError(exitCodes.notFound, `keyspace ${wanted} does not exist`);
  const chosen = wanted === undefined ? names : [wanted];
  const backUpAll = async (state: Query): Promise<readonly BackedUp[]> => {
    const done: BackedUp[] = [];
    for (const name of chosen)
      done.push(await backUpKeyspace(context, api, { name, folder: join(folder, name), take, state }));
    return done;
  };
  const backUpInstant = async (state: Query, ms: number): Promise<readonly BackedUp[]> => {
    const at = new Date(ms).toISOString();
    for (const name of chosen) await discardParts(context, join(folder, name));
    return (await backUpAll(state)).map((one) => ({ ...one, from: at, to: at, consistent: true }));
  };
  const micros = await pastMicros(context, api);
  if (micros !== undefined) {
    for (const name of chosen) await checkReadable(api, name, micros);
    return backUpInstant({ at: String(micros) }, micros / 1_000);
  }
  if (!context.values.get(consistent, false)) return backUpAll({});
  return withSnapshot(context, chosen, (snapshot) => backUpInstant({ snapshot }, Date.now()));
}

/** Finds a time outside a keyspace's window before any file is written or replaced. @throws CommandError */
async function checkReadable(api: Api, name: string, micros: number): Promise<void> {
  const query = { at: String(micros), limit: "1", keys_only: "true" };
  await api.call({ method: "GET", path: `${basePath(name)}/scan`, query }).catch((error: unknown) => {
    throw error instanceof CommandError
      ? new CommandError(error.exitCode, `${name}: ${error.message}`)
      : error;
  });
}

/** The parts of an unfinished run show another time than the backup. */
async function discardParts({ io }: Context, folder: string): Promise<void> {
  const parts = existsSync(folder) ? await partsIn(folder) : [];
  if (parts.length > 0)
    io.err(`kvorum: ${folder}: replacing the ${plural(parts.length, "part")} of an unfinished backup\n`);
  // The last part goes first, so that an interruption leaves no gap.
  for (const path of [...parts].reverse()) await rm(path);
}

interface KeyspaceJob {
  readonly name: string;
  readonly folder: string;
  readonly take: PartSink;
  /** Selects a snapshot or a past time; empty for the present. */
  readonly state: Query;
}

/** Resumes after the parts that an earlier run completed. */
async function backUpKeyspace(
  { io }: Context,
  api: Api,
  { name, folder, take, state }: KeyspaceJob,
): Promise<BackedUp> {
  // Owner only: the backup holds data that the API serves only with a token.
  await mkdir(folder, { recursive: true, mode: 0o700 });
  const existing = await partsIn(folder);
  const order = new PartOrder();
  const sum = { keyspace: name, parts: 0, keys: 0, from: "", to: "" };
  let previous: PartHead | undefined;
  for (let part = ""; sum.parts === 0 || part !== ""; ) {
    const path = existing[sum.parts] ?? partPath(folder, sum.parts + 1);
    if (sum.parts >= existing.length) await fetchPart(io, api, { name, state, part, path });
    const checked = await checkPart(path);
    if (previous !== undefined) checkSameHistory(previous, checked);
    previous = checked;
    order.add(checked);
    await take(path);
    const { end, keys, at } = checked;
    part = end;
    sum.parts += 1;
    sum.keys += keys;
    sum.from = sum.from === "" || at < sum.from ? at : sum.from;
    sum.to = at > sum.to ? at : sum.to;
  }
  return sum;
}

/**
 * Parts of different histories describe no state that ever existed, and their boundaries may not even refer
 * to the same keys.
 * @throws CommandError
 */
function checkSameHistory(previous: PartHead, next: PartHead): void {
  const { origin = next.origin, partition } = previous;
  if (partition === next.partition && origin === (next.origin ?? origin)) return;
  throw new CommandError(
    exitCodes.failed,
    `keyspace ${next.keyspace} was recovered or re-created after this backup started, or this is another cluster: start a new backup, in an empty directory`,
  );
}

async function fetchPart(
  io: Context["io"],
  api: Api,
  {
    name,
    state,
    part,
    path,
  }: Pick<KeyspaceJob, "name" | "state"> & Readonly<Record<"part" | "path", string>>,
): Promise<void> {
  const query = { part: part === "" ? undefined : part, ...state };
  for (const pauseMs of [...pausesMs, undefined]) {
    try {
      return await writePart(
        path,
        await api.lines({ method: "GET", path: `${basePath(name)}/backup`, query }),
      );
    } catch (error) {
      const isGone = hasCode(error, "snapshot_gone") || hasCode(error, "compacted");
      if (pauseMs === undefined || isGone || !(error instanceof CommandError)) throw error;
      io.err(`kvorum: ${name}: ${error.message}; retrying\n`);
      await io.sleep(pauseMs);
    }
  }
}
