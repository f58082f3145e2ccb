/**
 * The load of a typical application, over the public client. Its live data is bounded, while its key history
 * grows with every call. It has no clock, so it runs in the simulator and against real nodes.
 * @module
 */
import { bytes, type Kvorum } from "#client";
import { type Random, seededRandom } from "#runtime";

export const activities = ["session", "rateLimit", "lock", "lease", "job", "record"] as const;
export type Activity = (typeof activities)[number];

export interface ApplicationOptions {
  readonly seed: number;
  /** The random bytes in a session, a leased key, a job and a record. */
  readonly valueBytes: number;
  /** Each user has a session, a rate limit and a record. */
  readonly users: number;
  readonly sessionTtlMs: number;
}

interface Profile {
  readonly email: string;
  readonly updated: number;
  readonly picture: string;
}

/** The share of visits that change their session. The others only renew it. */
const changeShare = 0.25;
/** No job is added to a longer backlog, so that the queue stays nearly empty. */
const backlogMax = 16;
const errorsKept = 10;

export class ApplicationLoad {
  /** The random bytes of all acknowledged values. A renewal adds none. */
  writtenBytes = 0;
  /** The activities that threw, and the errors that the worker reported. */
  failedCalls = 0;
  readonly firstErrors: string[] = [];
  readonly #kv: Kvorum;
  readonly #options: ApplicationOptions;
  readonly #random: Random;
  readonly #activities: Readonly<Record<Activity, (user: number) => Promise<unknown>>>;
  #serial = 0;
  #backlog = 0;

  constructor(kv: Kvorum, options: ApplicationOptions) {
    this.#kv = kv;
    this.#options = options;
    this.#random = seededRandom(`application/${options.seed}`);
    this.#activities = {
      session: (user) => this.#visit(user),
      rateLimit: (user) => kv.increment(`limits/${user}`, 1, { ttl: "1m" }),
      lock: () => this.#lock(),
      lease: () => this.#register(),
      job: () => this.#addJob(),
      record: (user) => this.#updateProfile(user),
    };
  }

  /** The jobs that were added and have not started. */
  get backlog(): number {
    return this.#backlog;
  }

  /** Runs each activity once. Rounds may overlap. */
  async round(): Promise<void> {
    for (const activity of activities) await this.run(activity);
  }

  /** Counts a failure instead of throwing it. */
  async run(activity: Activity): Promise<void> {
    try {
      await this.#activities[activity](this.#random.below(this.#options.users));
    } catch (error) {
      this.#noteFailure(activity, error);
    }
  }

  /** Runs the queue's worker until `signal` aborts. */
  work(signal: AbortSignal): Promise<void> {
    return this.#kv.queue("mails", bytes).work(
      () => {
        this.#backlog -= 1;
      },
      { signal, concurrency: 4, onError: (error) => this.#noteFailure("worker", error) },
    );
  }

  async #visit(user: number): Promise<void> {
    const sessions = this.#kv.at("sessions/", bytes);
    const ttl = this.#options.sessionTtlMs;
    const isRenewed = !this.#random.chance(changeShare) && (await sessions.touch(`${user}`, ttl)).ok;
    if (!isRenewed) await this.#write((value) => sessions.put(`${user}`, value, { ttl }));
  }

  async #lock(): Promise<void> {
    const lock = await this.#kv.lock(`locks/order-${this.#nextSerial()}`, { ttl: "30s" });
    await lock.release();
  }

  async #register(): Promise<void> {
    const services = this.#kv.at("services/", bytes);
    const lease = await this.#kv.lease({ ttl: "30s" });
    try {
      await this.#write((value) => services.put(`${this.#nextSerial()}`, value, { lease }));
    } finally {
      await lease.revoke();
    }
    await services.scan({}).toArray();
  }

  async #addJob(): Promise<void> {
    if (this.#backlog >= backlogMax) return;
    await this.#write((value) => this.#kv.queue("mails", bytes).add(value));
    this.#backlog += 1;
  }

  async #updateProfile(user: number): Promise<void> {
    const profiles = this.#kv.collection<Profile>("profiles", {
      indexes: {
        email: { by: ({ email }) => email, unique: true },
        updated: { by: ({ updated }) => updated },
      },
    });
    const fields = { email: `${user}@example.com`, updated: this.#nextSerial() };
    await this.#write((value) => profiles.put(`${user}`, { ...fields, picture: value.toString("base64") }));
    await profiles.index("updated").scan({}, { limit: 1 }).toArray();
  }

  async #write(send: (value: Buffer) => Promise<unknown>): Promise<void> {
    const { valueBytes } = this.#options;
    await send(incompressible(this.#random, valueBytes));
    this.writtenBytes += valueBytes;
  }

  #nextSerial(): number {
    this.#serial += 1;
    return this.#serial;
  }

  #noteFailure(source: string, error: unknown): void {
    this.failedCalls += 1;
    if (this.firstErrors.length < errorsKept) this.firstErrors.push(`${source}: ${error}`);
  }
}

function incompressible(random: Random, length: number): Buffer {
  const words = new Uint32Array(Math.ceil(length / 4)).map(() => random.below(2 ** 32));
  return Buffer.from(words.buffer, 0, length);
}
