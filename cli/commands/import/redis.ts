/** Copies the strings of a running Redis. It sends only commands that read. @module */
import type { Redis } from "ioredis";
import { jsonBytesOf, type Row, type Timers } from "#backup";
import { keyBytesMax, ttlMsMax, valueBytesMax } from "#proto";
import { plural } from "#runtime";
import { keyspace } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import {
  isForbidden,
  isRejection,
  overConnection,
  type RedisServer,
  redisName,
  redisServerOf,
} from "./redis-connection.ts";
import { type Topology, topologyOf } from "./redis-topology.ts";
import { excerpt, type Notes, type NumberedRow, type Source } from "./source.ts";

const scanKeys = 500;
/** The bytes of values that are requested together. */
const groupBytesMax = valueBytesMax;
/** Redis stores a HyperLogLog as a string with this header, in an encoding that only it can read. */
const hyperLogLog = /^HYLL.\0{3}/s;
/** Replies of PTTL. */
const noExpiry = -1;
const noKey = -2;

/** @throws UsageError */
export async function redisSource(
  context: Context,
  url: string,
  clock: Timers,
  notes: Notes,
): Promise<Source> {
  const server = await redisServerOf(context, url);
  const { database } = server;
  if (database !== 0 && context.values.get(keyspace) === undefined)
    throw new UsageError(
      `choose the keyspace for database ${database}, such as --keyspace redis-${database}`,
    );
  const reader = new RedisReader(server, clock, notes);
  return { name: redisName(server), rows: overConnection(server, server, (redis) => reader.rows(redis)) };
}

class RedisReader {
  readonly #server: RedisServer;
  readonly #clock: Timers;
  readonly #notes: Notes;
  #count = 0;
  #hasLostLink = false;
  /** The keys that all scans have returned. */
  #scanned = 0;

  constructor(server: RedisServer, clock: Timers, notes: Notes) {
    this.#server = server;
    this.#clock = clock;
    this.#notes = notes;
  }

  async *rows(redis: Redis): AsyncIterable<NumberedRow> {
    const info = await this.#info(redis);
    if (/^cluster_enabled:1/m.test(info)) return yield* this.#scanCluster(redis);
    this.#checkLink(info);
    for (const [, database, keys] of info.matchAll(/^db(\d+):keys=([1-9]\d*)/gm)) {
      if (Number(database) === this.#server.database) continue;
      if (!this.#server.isDatabaseChosen)
        throw new CommandError(
          exitCodes.failed,
          `database ${database} has keys too, and one run copies one database: end the URL with /0 to copy the first`,
        );
      this.#notes.leaveOut(`database_${database}`, Number(keys));
    }
    // A replica can lose its link at any time, and regain it before the scan ends.
    yield* this.#scan(redis, async () => {
      if (info !== "" && !this.#hasLostLink) this.#checkLink(await redis.info("replication"));
    });
  }

  #checkLink(info: string): void {
    if (!/^master_link_status:down/m.test(info)) return;
    this.#hasLostLink = true;
    this.#mayMissKeys("this replica has lost the link to its primary", "import from the primary");
  }

  /** @throws CommandError unless the user has allowed an incomplete copy */
  #mayMissKeys(cause: string, remedy: string): void {
    const text = `${cause}, so the copy may lack keys`;
    if (this.#notes.allows("incomplete")) this.#notes.warn(text);
    else throw new CommandError(exitCodes.failed, `${text}: ${remedy}, or pass --allow incomplete`);
  }

  async #info(redis: Redis): Promise<string> {
    try {
      return await redis.info();
    } catch (error) {
      if (!isForbidden(error)) throw error;
      this.#mayMissKeys("Redis rejects INFO, which shows other databases and cluster nodes", "permit it");
      return "";
    }
  }

  async *#scanCluster(seed: Redis): AsyncIterable<NumberedRow> {
    const { primaries, owners, openSlots } = await topologyOf(seed, this.#server.host);
    if (openSlots === undefined)
      this.#mayMissKeys("Redis rejects CLUSTER NODES, which shows the slots that are moving", "permit it");
    for (const primary of primaries)
      yield* overConnection(this.#server, primary, (redis) =>
        this.#scanPrimary(redis, redisName(primary), owners),
      );
  }

  /** No scan finds the keys that move to a node that was scanned earlier, so no slot may be moving. */
  async *#scanPrimary(redis: Redis, name: string, owners: string): AsyncIterable<NumberedRow> {
    rejectOpenSlots(await topologyOf(redis, this.#server.host));
    const infoBefore = await redis.info();
    const scannedBefore = this.#scanned;
    yield* this.#scan(redis);
    const infoAfter = await redis.info();
    const after = await topologyOf(redis, this.#server.host);
    rejectOpenSlots(after);
    if (after.owners !== owners)
      throw new CommandError(
        exitCodes.failed,
        "the Redis cluster moved slots during the copy: repeat the import",
      );
    this.#checkComplete(name, this.#scanned - scannedBefore, infoBefore, infoAfter);
  }

  /**
   * An aborted move leaves keys on a node that does not own their slot. SCAN of Redis 8.8 omits them, and
   * only INFO counts them. Writes during the scan can also make the numbers differ, and so can expired keys,
   * which a paused server counts but does not delete.
   */
  #checkComplete(name: string, scanned: number, infoBefore: string, infoAfter: string): void {
    const keyCount = new RegExp(`^db${this.#server.database}:keys=(\\d+)(?:,expires=(\\d+))?`, "m");
    const keysOf = (info: string): number => Number(keyCount.exec(info)?.[1] ?? 0);
    const changesOf = (info: string): string | undefined =>
      /^rdb_changes_since_last_save:\d+/m.exec(info)?.[0];
    const missed = Math.min(keysOf(infoBefore), keysOf(infoAfter)) - scanned;
    if (missed <= 0) return;
    const cause = `${name} has ${plural(missed, "key")} more than its scan returned`;
    const expiring = Number(keyCount.exec(infoAfter)?.[2] ?? 0);
    if (changesOf(infoBefore) === changesOf(infoAfter) && missed > expiring)
      throw new CommandError(
        exitCodes.failed,
        `${cause}, as after an aborted move of a slot: start that move again, and finish it`,
      );
    this.#mayMissKeys(
      `${cause}, because of expired keys, writes during the copy or an aborted move of a slot`,
      "stop the writers and repeat the import",
    );
  }

  async *#scan(redis: Redis, afterPage?: () => Promise<void>): AsyncIterable<NumberedRow> {
    let cursor = "0";
    do {
      const [next, keys] = await redis.scanBuffer(cursor, "COUNT", scanKeys);
      cursor = next.toString();
      this.#scanned += keys.length;
      for (const group of await this.#groupsOf(redis, keys)) {
        for (const row of await forAll(redis, group, (key) => this.#read(redis, key)))
          if (row !== undefined) yield { number: ++this.#count, row };
      }
      await afterPage?.();
    } while (cursor !== "0");
  }

  /** Groups the strings by their sizes before any is read, because one can have 512 MiB. */
  async #groupsOf(redis: Redis, keys: readonly Buffer[]): Promise<readonly Buffer[][]> {
    const sizes = await forAll(redis, keys, (key) => this.#sizeOf(redis, key));
    const groups: Buffer[][] = [];
    let freeBytes = -1;
    for (const [i, key] of keys.entries()) {
      const bytes = sizes[i];
      if (bytes === undefined) continue;
      if (bytes > freeBytes) {
        groups.push([]);
        freeBytes = groupBytesMax;
      }
      groups.at(-1)?.push(key);
      freeBytes -= bytes;
    }
    return groups;
  }

  /** @returns undefined if the key is left out */
  async #sizeOf(redis: Redis, key: Buffer): Promise<number | undefined> {
    if (key.length === 0) return this.#cannotImport("empty_key", key);
    const bytes = await redis.strlen(key).catch((error) => this.#leaveOutOtherType(redis, key, error));
    if (bytes === undefined) return undefined;
    if (key.length <= keyBytesMax && bytes <= valueBytesMax) return bytes;
    return this.#cannotImport("too_large", key);
  }

  /** @returns undefined if the key is left out */
  async #read(redis: Redis, key: Buffer): Promise<Row | undefined> {
    // The TTL counts from before the request and on this machine's clock, so no delay or skew extends it.
    const nowMs = Math.floor(this.#clock.wallMicros() / 1_000);
    const [value, ttlMs] = await Promise.all([
      redis.getBuffer(key).catch((error) => this.#leaveOutOtherType(redis, key, error)),
      redis.pttl(key),
    ]);
    if (value === undefined) return undefined;
    if (value === null || ttlMs === noKey) return this.#leaveOutGone();
    if (hyperLogLog.test(value.toString("latin1", 0, 8))) return this.#cannotImport("hyperloglog", key);
    if (ttlMs > ttlMsMax && !this.#notes.allows("long_ttl"))
      throw new CommandError(
        exitCodes.failed,
        `the TTL of "${excerpt(jsonBytesOf(key))}" exceeds the limit of 3650 days: remove it with PERSIST, or pass --allow long_ttl to shorten it`,
      );
    return {
      key: jsonBytesOf(key),
      value: jsonBytesOf(value),
      expiresMs: ttlMs === noExpiry ? undefined : nowMs + ttlMs,
    };
  }

  /** @throws `error` unless it says that the key is not a string */
  async #leaveOutOtherType(redis: Redis, key: Buffer, error: unknown): Promise<undefined> {
    if (!isRejection(error) || !error.message.startsWith("WRONGTYPE")) throw error;
    const type = await redis.type(key);
    // The key may have been deleted or replaced once more.
    return type === "none" || type === "string"
      ? this.#leaveOutGone()
      : this.#cannotImport(excerpt(type), key);
  }

  #leaveOutGone(): undefined {
    this.#notes.leaveOut("gone");
  }

  #cannotImport(kind: string, key: Buffer): undefined {
    this.#notes.cannotImport(kind, jsonBytesOf(key));
  }
}

function rejectOpenSlots({ openSlots: [slot] = [] }: Topology): void {
  if (slot === undefined) return;
  throw new CommandError(
    exitCodes.failed,
    `the Redis cluster is moving slot ${slot}: repeat the import after that move is finished`,
  );
}

/** Runs `request` for all keys at once, and sends their first commands in one write to the socket. */
function forAll<Result>(
  redis: Redis,
  keys: readonly Buffer[],
  request: (key: Buffer) => Promise<Result>,
): Promise<Result[]> {
  redis.stream.cork();
  const results = keys.map(request);
  redis.stream.uncork();
  return Promise.all(results);
}
