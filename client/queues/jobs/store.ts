import { msOf } from "../../arguments/duration.ts";
import { badParameter } from "../../base/errors.ts";
import { getOrCreate } from "../../base/maps.ts";
import type { Span } from "../../base/tracer.ts";
import type { Call, Value } from "../../base/types.ts";
import type { Caller } from "../../requests/caller.ts";
import type { Space } from "../../requests/space.ts";
import { toBytes } from "../../values/bytes.ts";
import { anyValue, type Codec, contentTypeOf, encodedAs, encodeValue } from "../../values/codec.ts";
import { ServerClock } from "./clock.ts";
import {
  attemptsDefault,
  delayedKey,
  formatNonce,
  idOf,
  type JobName,
  nonceField,
  partitionPrefix,
  spanMsMax,
  waitingKey,
} from "./layout.ts";
import { Readings } from "./readings.ts";
import type { AddOptions, CronFunction, QueueOptions } from "./types.ts";

/** A payload is rewritten in base64 at each change of state, and must then fit in a transaction. */
export const payloadBytesMax: number = 2 ** 20;
const idTtlDefault = "24h";
/** A client records its number of partitions again after this time, in case the queue was deleted. */
const announcedMs = 60_000;
/** Limit of the queues whose announcements a client remembers. */
const announcedMax = 10_000;

/** What the queues of one client share. */
interface Shared {
  readonly clock: ServerClock;
  /** The announcing readings, by the keyspace and the key under `partitions/` that they create. */
  readonly announcements: Map<string, Readings>;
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

/** Where a queue is stored, and how jobs enter it. `kv.queue` and `tx.queue` share this. */
export class QueueStore<T> {
  declare readonly space: Space;
  declare readonly name: string;
  declare readonly codec: Codec<T>;
  declare readonly partitions: number;
  declare readonly cron: CronFunction | undefined;
  /** The start of all keys of a partition. */
  declare readonly prefixOf: (partition: number) => string;
  readonly #announcedKey: string;

  constructor(
    space: Space,
    name: string,
    codec: Codec<T>,
    { partitions = 1, prefix = "", cron }: QueueOptions = {},
  ) {
    this.space = space;
    this.name = name;
    this.codec = codec;
    this.partitions = partitions;
    this.cron = cron;
    this.prefixOf = (partition) => partitionPrefix(prefix, name, partition);
    this.#announcedKey = `${this.prefixOf(0)}partitions/${partitions}`;
  }

  /** The client's shared state. It is created on first use: at module scope, workerd's clocks show 0. */
  get #shared(): Shared {
    const { caller } = this.space;
    return getOrCreate(sharedByCaller, caller, () => ({
      clock: new ServerClock(caller.seams),
      announcements: new Map(),
    }));
  }

  get clock(): ServerClock {
    return this.#shared.clock;
  }

  /** Ids are in the first partition, so that they hold among processes with different numbers of them. */
  idKey(id: string): string {
    return `${this.prefixOf(0)}ids/${id}`;
  }

  /** Readings that also record this process's number of partitions, so that every worker serves them. */
  get readings(): Readings {
    const id = this.space.path + this.#announcedKey;
    const { announcements } = this.#shared;
    return getOrCreate(announcements, id, () => {
      if (announcements.size >= announcedMax) announcements.clear();
      return new Readings(this.space, this.clock, this.prefixOf(0), this.#announcedKey);
    });
  }

  /** Ensures that the number of partitions is recorded, and that the clock is good enough to order jobs. */
  announce(call?: Call): Promise<void> {
    return this.readings.keepFresh(announcedMs, call);
  }

  /**
   * Notes the start of an `add`. A delay counts from a reading that is taken after this call.
   * @returns a function that sends the requests which must precede `addition`
   */
  beginAdd({ delay }: AddOptions): (call?: Call) => Promise<void> {
    if (!delay) return (call) => this.announce(call);
    const { readings } = this;
    const since = readings.started;
    return (call) => readings.take(call, since);
  }

  /** Runs an `add` in a span. */
  traceAdd<R>(isInTransaction: boolean, add: (span: Span) => Promise<R>): Promise<R> {
    const { caller, keyspace } = this.space;
    return caller.tracer.span({ kind: "add", queue: this.name, keyspace, isInTransaction }, add);
  }

  /** @throws KvorumError `invalid_value`, or `bad_parameter` if the payload is too large */
  async encode(value: T, method = "add"): Promise<Codec<Value>> {
    const payload = await encodeValue(this.codec, value);
    if (toBytes(payload).length > payloadBytesMax)
      throw badParameter(`${method}: value is larger than 1 MiB`);
    return encodedAs(payload, contentTypeOf(this.codec, value));
  }

  /**
   * The name of a new job.
   * @param random - 16 hex digits
   */
  newName(random: string, partition: number, options: AddOptions, trace = ""): JobName {
    const { delay, attempts = attemptsDefault, priority = 0, id = "" } = options;
    const time = this.clock.time(delay ? msOf(delay) : 0);
    const nonce = formatNonce(random, { partition, time, priority });
    return { time, nonce, trace, used: 0, isSuspect: false, attempts, id };
  }

  /** @param payload - the result of `encode` */
  addition(payload: Codec<Value>, options: AddOptions, span: Span): Addition {
    const { delay, id, idTtl = idTtlDefault } = options;
    const random = this.space.caller.seams.hex(8);
    const partition = Number.parseInt(random.slice(0, 4), 16) % this.partitions;
    const name = this.newName(random, partition, options, span.traceparent);
    const key = this.prefixOf(partition) + (delay ? delayedKey(name) : waitingKey(name));
    const writes: Addition["writes"] = [{ key, codec: payload }];
    if (id) {
      const codec = encodedAs(nonceField(name), contentTypeOf(anyValue, ""));
      const ttlMs = (delay ? msOf(delay) : 0) + msOf(idTtl);
      writes.push({ key: this.idKey(id), codec, ttl: Math.min(Math.ceil(ttlMs), spanMsMax) });
    }
    span.note({ jobId: idOf(name) });
    return { id: idOf(name), writes };
  }
}
