import { ignore } from "../arguments/check.ts";
import { msOf } from "../arguments/duration.ts";
import { badParameter } from "../base/errors.ts";
import type { Call, Value } from "../base/types.ts";
import { atMost } from "../base/within.ts";
import { Deadline } from "../callbacks/deadline.ts";
import type { Caller } from "../calls/caller.ts";
import type { Space } from "../calls/space.ts";
import { op, when } from "../operations/operations.ts";
import { sendTransaction } from "../operations/transaction.ts";
import { toBytes } from "../values/bytes.ts";
import { anyValue, type Codec, contentTypeOf, encodeValue } from "../values/codec.ts";
import { attemptsDefault, formatName, formatTime, idOf, partitionPrefix } from "./layout.ts";
import type { AddOptions, QueueOptions } from "./types.ts";

/** A payload is rewritten in base64 at each change of state, and must then fit in a transaction. */
export const payloadBytesMax: number = 2 ** 20;
const idTtlDefault = "24h";
/** A client records its number of partitions again after this time, in case the queue was deleted. */
const announcedMs = 60_000;
/** A larger step back of the servers' estimated time is a correction, which the times of jobs follow. */
const stepBackMicrosMax = 2e6;

/** What the queues of one client share. */
interface Shared {
  /** The time of the last job. */
  lastMicros: number;
  /** By keyspace and key: until when the record of a number of partitions counts as stored. */
  readonly announcedUntilMs: Map<string, number>;
  /** By the same: the request that is storing that record. It never rejects. */
  readonly announcing: Map<string, Promise<unknown>>;
}
const sharedByCaller = new WeakMap<Caller, Shared>();

interface Put {
  readonly key: string;
  readonly codec: Codec<Value>;
  readonly ttl?: number;
}

/** The puts that add a job. They are applied together, and only if `idKey` is absent. */
export interface Addition {
  readonly id: string;
  /** The job comes first. */
  readonly writes: [Put, ...Put[]];
}

/** A codec that writes a value which is already encoded, whatever it is given. */
export function encoded(value: string | Uint8Array, contentType: string): Codec<Value> {
  return { ...anyValue, contentType, encode: () => value };
}

/** Where a queue is stored, and how jobs enter it. `kv.queue` and `tx.queue` share this. */
export class QueueStore<T> {
  declare readonly space: Space;
  declare readonly name: string;
  declare readonly codec: Codec<T>;
  declare readonly partitions: number;
  /** The start of all keys of a partition. */
  declare readonly prefixOf: (partition: number) => string;
  readonly #shared: Shared;

  constructor(
    space: Space,
    name: string,
    codec: Codec<T>,
    { partitions = 1, prefix = "" }: QueueOptions = {},
  ) {
    this.space = space;
    this.name = name;
    this.codec = codec;
    this.partitions = partitions;
    this.prefixOf = (partition) => partitionPrefix(prefix, name, partition);
    this.#shared = sharedByCaller.get(space.caller) ?? {
      lastMicros: 0,
      announcedUntilMs: new Map(),
      announcing: new Map(),
    };
    sharedByCaller.set(space.caller, this.#shared);
  }

  /**
   * The time in `delayMs`, in the form of a job's name. It follows the servers' clock, and increases with
   * each call, so that the jobs of one client keep their order. Only order and delays depend on it.
   */
  time(delayMs = 0): string {
    const shared = this.#shared;
    const now = 1_000 * Number(this.space.caller.expiryOf({ ttl: 1 })) - 1_000;
    shared.lastMicros =
      now < shared.lastMicros - stepBackMicrosMax ? now : Math.max(now, shared.lastMicros + 1);
    return formatTime(shared.lastMicros + 1_000 * delayMs);
  }

  /** Ids are in the first partition, so that they hold among processes with different numbers of them. */
  idKey(id: string): string {
    return `${this.prefixOf(0)}ids/${id}`;
  }

  /**
   * Records this process's number of partitions, so that every worker serves them. The response also tells a
   * new client the servers' time.
   */
  async announce(call: Call = {}): Promise<void> {
    const { space } = this;
    const { seams } = space.caller;
    const { announcedUntilMs, announcing } = this.#shared;
    const key = `${this.prefixOf(0)}partitions/${this.partitions}`;
    const id = space.path + key;
    const nowMs = seams.nowMs();
    const isStored = (): boolean => nowMs < (announcedUntilMs.get(id) ?? nowMs);
    if (isStored()) return;
    // Concurrent calls wait for the first. Its failure may be due to its own options, so each then tries.
    const deadline = new Deadline(space.caller, call);
    const first = announcing.get(id);
    if (first !== undefined) await atMost(seams, deadline.leftMs, call.signal, () => first);
    if (isStored()) return;
    const transaction = { if: [when.absent(key)], then: [op.put(key, "")] };
    // It is safe to repeat, and an idempotency key would depend on the clock that it is to correct.
    const sent = sendTransaction(space, transaction, false, deadline.call())
      .then(() => announcedUntilMs.set(id, nowMs + announcedMs))
      .finally(() => announcing.delete(id));
    announcing.set(id, sent.catch(ignore));
    await sent;
  }

  /** @throws KvorumError `invalid_value`, or `bad_parameter` if the payload is too large */
  async encode(value: T): Promise<Codec<Value>> {
    const payload = await encodeValue(this.codec, value, this.space.caller.seams.warn);
    if (toBytes(payload).length > payloadBytesMax) throw badParameter("add: value is larger than 1 MiB");
    return encoded(payload, contentTypeOf(this.codec, value));
  }

  /** @param payload - from `encode` */
  async addition(
    payload: Codec<Value>,
    { delay, attempts = attemptsDefault, id = "", idTtl = idTtlDefault }: AddOptions,
    call?: Call,
  ): Promise<Addition> {
    const { hex } = this.space.caller.seams;
    await this.announce(call);
    const delayMs = delay ? msOf(delay) : 0;
    const name = { time: this.time(delayMs), nonce: hex(8), used: 0, attempts, id };
    const prefix = this.prefixOf(Number.parseInt(name.nonce.slice(0, 4), 16) % this.partitions);
    const key = `${prefix}${delay ? "delayed" : "waiting"}/${formatName(name)}`;
    const writes: Addition["writes"] = [{ key, codec: payload }];
    if (id) {
      const codec = encoded(name.nonce, contentTypeOf(anyValue, ""));
      writes.push({ key: this.idKey(id), codec, ttl: Math.ceil(delayMs + msOf(idTtl)) });
    }
    return { id: idOf(name), writes };
  }
}
