import { type Backoff, backoffMs } from "#client/shared";
import type { ApiType } from "#proto";
import { asDocument } from "#proto/responses";
import { fetchOne, listKeyspaces, sendOnce } from "../base/cluster.ts";
import type { Environment } from "../base/environment.ts";
import { BackupError } from "../base/errors.ts";
import type { RestoreOptions } from "./options.ts";
import type { Shape, SourceKeyspace } from "./saved-keyspace.ts";

const path = "/v1/admin/keyspaces";
/** Back-off before each retry of a split: the shard may still be starting. */
const splitBackoff: Backoff = { minMs: 100, maxMs: 5_000, growth: 4 };
const splitRetriesMax = 4;
const splitPollMs = 100;
const splitPollsMax = 600;

export interface KeyspaceState {
  /** Whether the cluster had the keyspace, lacks it, or has it from this restore. */
  readonly state: "found" | "missing" | "created";
  /** Whether the keyspace kept key history before the restore. */
  readonly hasHistory: boolean;
}

/** Creates the keyspaces of a source that the cluster lacks, in the shape that they had. */
export class KeyspaceRestorer {
  readonly #context: Environment;
  readonly #into: string | undefined;
  readonly #omitsHistory: boolean;
  /** The state of each keyspace, by its name in the cluster. */
  readonly #states = new Map<string, KeyspaceState>();
  /** Range keyspaces that were created with one shard and get their boundaries by splits. */
  readonly #toSplit = new Set<string>();
  /** The keyspaces that had reached their size limit when they were inspected. */
  readonly #full = new Set<string>();

  constructor(context: Environment, { into, omitsHistory = false }: RestoreOptions) {
    this.#context = context;
    this.#into = into;
    this.#omitsHistory = omitsHistory;
  }

  stateOf(name: string): KeyspaceState {
    return this.#states.get(name) ?? { state: "missing", hasHistory: false };
  }

  /**
   * Finds out which keyspaces exist, and changes nothing.
   * @throws BackupError
   */
  async inspect(keyspaces: readonly SourceKeyspace[]): Promise<void> {
    const unseen = keyspaces.filter(({ name }) => !this.#states.has(this.#into ?? name));
    const existing = unseen.length === 0 ? [] : await listKeyspaces(this.#context.cluster.open());
    for (const saved of unseen) {
      const name = this.#into ?? saved.name;
      const found = existing.find((one) => one.name === name);
      if (found !== undefined) this.#compare(name, saved, found);
      if (found?.full === true) this.#full.add(name);
      // Placement creates the default keyspace itself (R31).
      const state = found !== undefined || name === "default" ? "found" : "missing";
      this.#states.set(name, { state, hasHistory: (found?.history_ms ?? 0) > 0 });
    }
  }

  /** @throws BackupError if the inspected keyspace rejects puts */
  checkRoom(name: string): void {
    if (!this.#full.has(name)) return;
    const fix = `raise it with: kvorum keyspaces set ${name} --max-bytes SIZE`;
    throw new BackupError("failed", `keyspace ${name} has reached its size limit; ${fix}`);
  }

  /**
   * Creates the missing ones of the inspected keyspaces.
   * @throws BackupError if one cannot be created
   */
  async create(keyspaces: readonly SourceKeyspace[]): Promise<void> {
    // The keyspace that needs the most nodes goes first, so that a cluster that is too small is left
    // unchanged.
    for (const saved of keyspaces.toSorted((a, b) => (b.shape.replicas ?? 0) - (a.shape.replicas ?? 0))) {
      const name = this.#into ?? saved.name;
      if (this.stateOf(name).state === "missing") await this.#createOne(name, saved);
    }
  }

  /**
   * Gives the created range keyspaces their boundaries, and yields after each. A failed split does not stop
   * the restore: the keys matter more, and shards split as they grow.
   */
  async *split(keyspaces: readonly SourceKeyspace[]): AsyncIterable<void> {
    for (const saved of keyspaces) {
      const name = this.#into ?? saved.name;
      try {
        for (const boundary of this.#toSplit.has(name) ? saved.boundaries : [])
          yield await this.#splitAt(name, Buffer.from(boundary, "hex"));
      } catch (error) {
        if (!(error instanceof BackupError)) throw error;
        this.#toSplit.delete(name);
        this.#warn(
          `keyspace ${name} has fewer shards than in the backup, because a split failed: ${error.message}`,
        );
      }
    }
  }

  #compare(name: string, { shape }: SourceKeyspace, found: ApiType<"Keyspace">): void {
    const fields = (["partition", "slots", "shards", "replicas", "tier"] as const).filter(
      (field) => shape[field] !== undefined && found[field] !== undefined && shape[field] !== found[field],
    );
    if (fields.length === 0) return;
    const differences = fields.map((field) => `${field} ${found[field]} (backup: ${shape[field]})`);
    this.#warn(`keyspace ${name} exists and keeps its ${differences.join(", ")}`);
  }

  async #createOne(name: string, saved: SourceKeyspace): Promise<void> {
    const { shape } = saved;
    const needsSplits = shape.partition === "range" && !saved.isEvenlySplit;
    // The history starts with the keyspace, because a repeated restore changes no keyspace that it finds.
    const historyMs = this.#omitsHistory ? 0 : saved.historyMs;
    try {
      await sendOnce(this.#context.cluster, {
        method: "POST",
        path,
        body: { name, ...shape, history_ms: historyMs, ...(needsSplits ? { shards: 1 } : {}) },
      });
    } catch (error) {
      if (!(error instanceof BackupError)) throw error;
      const fix = `to restore it in another shape, create it first; the backup has: kvorum keyspaces create ${name} ${flagsOf(shape)}`;
      throw new BackupError(error.kind, `cannot create keyspace ${name}: ${error.message}\n  ${fix}`);
    }
    this.#states.set(name, { state: "created", hasHistory: false });
    if (needsSplits) this.#toSplit.add(name);
  }

  async #splitAt(keyspace: string, key: Buffer): Promise<void> {
    const context = this.#context;
    for (let retries = 0; ; retries++) {
      try {
        const locate = { method: "GET", path: "/v1/admin/locate", query: { keyspace, key } } as const;
        const { shard } = asDocument(await context.cluster.open().json(locate));
        const body = { at: { base64: key.toString("base64") } };
        const { operation } = await sendOnce(context.cluster, {
          method: "POST",
          path: `/v1/admin/shards/${shard}/split`,
          body,
        });
        return await this.#await(String(operation));
      } catch (error) {
        if (retries === splitRetriesMax || !(error instanceof BackupError)) throw error;
        await context.sleep(backoffMs(splitBackoff, retries));
      }
    }
  }

  async #await(operation: string): Promise<void> {
    for (let polls = 1; ; polls++) {
      const { state } = await fetchOne<"Operation">(
        this.#context.cluster,
        `/v1/admin/operations/${operation}`,
      );
      if (state === "done") return;
      if (state !== "running" || polls === splitPollsMax)
        throw new BackupError("failed", `the state of operation ${operation} is ${state}`);
      await this.#context.sleep(splitPollMs);
    }
  }

  #warn(text: string): void {
    this.#context.log(`warning: ${text}`);
  }
}

function flagsOf(shape: Shape): string {
  return Object.entries(shape)
    .flatMap(([name, value]) => (value === undefined ? [] : [`--${name} ${value}`]))
    .join(" ");
}
