import { type ApiType, standbyChangeBytesMax, txnOpsMax } from "#proto";
import { asDocument, basePath, bytesOf } from "#proto/responses";
import { invariant } from "#runtime";
import { type Cluster, keyspaceNamesOf, pagesOf, sendJson } from "../base/cluster.ts";
import { hasCode } from "../base/errors.ts";
import { byteLength, type JsonBytes, type Row } from "../format/rows.ts";
import { type Position, standbyPath } from "./state.ts";

/** A put, or without a value a delete. */
export type Change = ApiType<"StandbyChanges">["changes"][number];
/** The fields of a position that a replayer changes. */
export type Progress = Pick<Position, "phase" | "time" | "beyond" | "load">;

/** Changes that must become visible together, and the progress after them. */
interface Step {
  readonly changes: readonly Change[];
  readonly progress: Progress;
}

/** A batch is sent at this size, so that it delays other requests of a shard only briefly. */
const batchBytesMax = 2 ** 20;

export function putOf(keyspace: string, { key, value, contentType, expiresMs }: Row): Change {
  return {
    keyspace,
    key,
    value,
    ...(contentType === undefined ? {} : { content_type: contentType }),
    ...(expiresMs === undefined ? {} : { expires_ms: expiresMs }),
  };
}

/** Thrown by a replayer's steps after a signal. */
export class Stopped extends Error {}

/**
 * The standby as its replayer writes it. It collects whole transactions, and sends them with the position
 * after them as one transaction (R82). After any failure it must be replaced, from a fresh status.
 */
export class StandbyTarget {
  readonly #cluster: Cluster;
  readonly #checkStop: () => void;
  readonly #changesMax: number;
  #position: Position;
  #revision: number;
  /** The steps that have changes, and are not sent yet. */
  #batch: Step[] = [];
  /** The names of the keys that the batch changes. */
  readonly #batchKeys = new Set<string>();
  #batchBytes = 0;
  /** The progress after the batch, if that is not stored yet. */
  #progress: Progress | undefined;

  /** @param checkStop - throws `Stopped` after a signal */
  constructor(
    cluster: Cluster,
    position: Position,
    revision: number,
    checkStop: () => void,
    changesMax: number = txnOpsMax,
  ) {
    this.#changesMax = changesMax;
    this.#cluster = cluster;
    this.#position = position;
    this.#revision = revision;
    this.#checkStop = checkStop;
  }

  /** The position that the cluster has stored. */
  get position(): Position {
    return this.#position;
  }

  /** Adds changes that must become visible together, and the progress after them. */
  async add(changes: readonly Change[], progress: Progress): Promise<void> {
    const bytes = changes.reduce((sum, change) => sum + sizeOf(change), 0);
    if (this.#batchKeys.size + changes.length > this.#changesMax || this.#batchBytes + bytes > batchBytesMax)
      await this.flush();
    if (changes.length > this.#changesMax || bytes > standbyChangeBytesMax) {
      // The archive has the whole value for each append or renewed TTL, so a transaction can be far larger
      // there than it was.
      const before = this.#betweenPieces;
      for (const change of changes) await this.add([change], before);
    } else if (changes.length > 0) {
      this.#batch.push({ changes, progress });
      for (const change of changes) this.#batchKeys.add(nameOf(change));
      this.#batchBytes += bytes;
    }
    this.#progress = progress;
  }

  /** Sends the batch, if there is one, with this progress or else with that of its last changes. */
  async flush(progress: Progress | undefined = this.#progress): Promise<void> {
    this.#checkStop();
    if (progress === undefined) return;
    await this.#send(this.#batch, progress);
    this.#progress = undefined;
    this.#batch = [];
    this.#batchKeys.clear();
    this.#batchBytes = 0;
  }

  /** The standby is loading between the pieces of a transaction, and a restart repeats them all. */
  get #betweenPieces(): Progress {
    return { ...this.#position, phase: "loading" };
  }

  /** Only shards know the size of the values that changes replace, so a rejected batch is halved (R115). */
  async #send(steps: readonly Step[], progress: Progress): Promise<void> {
    const changes = steps.flatMap((step) => step.changes);
    try {
      await this.#post(changes, progress);
    } catch (error) {
      if (!hasCode(error, "request_too_large") || changes.length < 2) throw error;
      const [first, second] = halvesOf(steps.length > 1 ? steps : this.#piecesOf(changes));
      await this.#send(first, first.at(-1)?.progress ?? progress);
      await this.#send(second, progress);
    }
  }

  #piecesOf(changes: readonly Change[]): Step[] {
    return changes.map((change) => ({ changes: [change], progress: this.#betweenPieces }));
  }

  async #post(given: readonly Change[], progress: Progress): Promise<void> {
    const { time: _, beyond: __, load: ___, ...identity } = this.#position;
    const position = { ...identity, ...progress };
    const isWhole = position.time !== undefined && position.load === undefined;
    invariant(position.phase !== "following" || isWhole, "a standby follows only after its load (R82)");
    const batch = [...new Map(given.map((change) => [nameOf(change), change])).values()];
    // JSON may write six characters for one byte of text.
    const changes = this.#batchBytes > batchBytesMax ? batch.map(inBase64) : batch;
    const body = { revision: this.#revision, position, changes };
    const { revision } = asDocument(await sendJson(this.#cluster, "POST", `${standbyPath}/changes`, body));
    this.#revision = Number(revision);
    this.#position = position;
  }

  async changeKeyspace(change: Omit<ApiType<"StandbyKeyspace">, "revision">): Promise<void> {
    await this.flush();
    invariant(this.#position.phase === "loading", "keyspaces change only during a load (R82)");
    await sendJson(this.#cluster, "POST", `${standbyPath}/keyspaces`, {
      revision: this.#revision,
      ...change,
    });
  }

  /** Deletes all keys of a keyspace. */
  async clear(keyspace: string): Promise<void> {
    invariant(this.#position.phase === "loading", "keys are discarded only during a load (R82)");
    for await (const keys of keysOf(this.#cluster, keyspace, txnOpsMax)) {
      const deletes = keys.map((key) => ({ keyspace, key }));
      await this.add(deletes, this.#position);
    }
    await this.flush();
  }
}

/** The names of the first `limit` keyspaces that have a key. */
export async function occupiedKeyspaces(cluster: Cluster, limit: number = Infinity): Promise<string[]> {
  const occupied: string[] = [];
  for (const name of await keyspaceNamesOf(cluster)) {
    const { done } = await keysOf(cluster, name, 1).next();
    if (!done) occupied.push(name);
    if (occupied.length === limit) break;
  }
  return occupied;
}

/** The pages of a keyspace's keys that are not empty. The header admits the scan during a load. */
async function* keysOf(cluster: Cluster, name: string, limit: number): AsyncGenerator<JsonBytes[]> {
  const query = { keys_only: "true", limit: String(limit) };
  const headers = { "kvorum-replay": "1" };
  const pages = pagesOf<Pick<Row, "key">>(cluster.open(), `${basePath(name)}/scan`, query, headers);
  for await (const items of pages) if (items.length > 0) yield items.map(({ key }) => key);
}

function sizeOf({ key, value = "" }: Change): number {
  return byteLength(key) + byteLength(value);
}

function nameOf({ keyspace, key }: Change): string {
  return `${keyspace} ${Buffer.from(bytesOf(key)).toString("latin1")}`;
}

function halvesOf(steps: readonly Step[]): readonly [readonly Step[], readonly Step[]] {
  const half = Math.floor(steps.length / 2);
  return [steps.slice(0, half), steps.slice(half)];
}

function inBase64({ key, value, ...rest }: Change): Change {
  const encoded = (bytes: JsonBytes): JsonBytes =>
    typeof bytes === "string" ? { base64: Buffer.from(bytes).toString("base64") } : bytes;
  return { ...rest, key: encoded(key), ...(value === undefined ? {} : { value: encoded(value) }) };
}
