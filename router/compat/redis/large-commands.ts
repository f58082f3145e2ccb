import { txnReadBytesMax } from "#proto";
import type { UnreadResponses } from "#router/http";
import { isFailure, type ReadSpec } from "#router/routing";
import { type Clock, invariant, type Permit, WorkQueue } from "#runtime";
import { SharedSnapshots } from "../shared-snapshots.ts";
import type { KeyWork } from "./command.ts";
import { type DatabaseRouter, databasesCount, isMissing, keyspaceOf } from "./databases.ts";
import { errorOf, memoryExhausted } from "./errors.ts";
import type { Reply } from "./reply.ts";

/** Size limit of a command with more keys than a transaction, and of all such commands of a process. */
export const largeCommandBytesMax: number = 32 * 1024 * 1024;
/** The memory that is reserved for each key of such a command, before the size of its keys is known. */
const keyBytes = 512;
/**
 * How long a read waits for its snapshot, and then for memory. Both follow the reads of other clients, so the
 * timeout of a shard request would be too short.
 */
const waitMsMax = 30_000;

/**
 * Admits the commands of a process that exceed a transaction. They wait in order of arrival, so that their
 * memory is bounded however many clients send one (R41, ADR 136).
 */
export class LargeCommands {
  readonly #clock: Clock;
  readonly #unread: UnreadResponses;
  readonly #arguments: WorkQueue;
  /** Reads run one at a time, because each may collect a reply of the largest size. */
  readonly #reads: WorkQueue;
  /** By database. */
  readonly #snapshots: readonly SharedSnapshots[];

  constructor({ snapshots }: DatabaseRouter, clock: Clock, unread: UnreadResponses) {
    this.#clock = clock;
    this.#unread = unread;
    this.#arguments = new WorkQueue(clock, largeCommandBytesMax);
    this.#reads = new WorkQueue(clock, 1);
    this.#snapshots = Array.from(
      { length: databasesCount },
      (_, database) =>
        new SharedSnapshots({ snapshots, clock, keyspace: keyspaceOf(database), owner: "redis" }),
    );
  }

  /** Calls `start` once there is memory for the arguments of a command. The permit's size is in bytes. */
  admit(keys: number, start: (permit: Permit) => void): void {
    this.#arguments.submit({ size: () => Math.min(keys * keyBytes, largeCommandBytesMax), start });
  }

  /**
   * Runs a read in a snapshot that opens after this call, so no writer can invalidate it.
   * @param read - reads all keys of `work`
   */
  async read(database: number, work: KeyWork, read: (spec: ReadSpec) => Promise<Reply>): Promise<Reply> {
    const snapshots = this.#snapshots[database];
    invariant(snapshots !== undefined, "SELECT accepts only a database that exists");
    const outcome = await snapshots.use(waitMsMax, async (snapshot) => {
      const permit = await new Promise<Permit>((start) => this.#reads.submit({ size: () => 1, start }));
      const hasMemory = await this.#awaitMemory();
      const reply = hasMemory ? await read({ consistency: "linearizable", snapshot }) : memoryExhausted;
      // The connection accounts for this reply before the next read checks the memory.
      this.#clock.soon(() => permit.release());
      return reply;
    });
    if (!isFailure(outcome)) return outcome;
    return isMissing(outcome) ? work.reply(work.ops.map(() => ({ kind: "absent" }))) : errorOf(outcome);
  }

  /** @returns false if unread replies have filled the memory for `waitMsMax` */
  async #awaitMemory(): Promise<boolean> {
    if (this.#unread.admits(txnReadBytesMax)) return true;
    return await new Promise((resolve) =>
      this.#unread.defer({
        bytes: txnReadBytesMax,
        deadlineMs: this.#clock.nowMs() + waitMsMax,
        isBlocking: () => false,
        retry: () => resolve(true),
        reject: () => resolve(false),
      }),
    );
  }
}
