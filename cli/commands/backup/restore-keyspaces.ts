import { openApi } from "../../api/api.ts";
import { asDocument, fetchAll, fetchOne } from "../../api/documents.ts";
import type { Received } from "../../api/response-types.ts";
import type { Context } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { send } from "../admin/change.ts";
import type { SavedKeyspace, Shape } from "./saved-keyspace.ts";

const path = "/v1/admin/keyspaces";
/** Back-off before each retry of a split: the shard may still be starting. */
const splitPausesMs = [100, 400, 1_600, 5_000];
const splitPollMs = 100;
const splitPollsMax = 600;

/** Creates the keyspaces of a backup that the cluster lacks, in the shape that they had. */
export class KeyspaceRestorer {
  /** Names, for the report after a failure. */
  readonly created: string[] = [];
  readonly #context: Context;
  readonly #seen = new Set<string>();
  /** Range keyspaces that were created with one shard and get their boundaries by splits. */
  readonly #toSplit = new Set<string>();

  constructor(context: Context) {
    this.#context = context;
  }

  /** @throws CommandError if a keyspace cannot be created */
  async prepare(keyspaces: readonly SavedKeyspace[]): Promise<void> {
    const unseen = keyspaces.filter(({ name }) => !this.#seen.has(name));
    const existing = unseen.length === 0 ? [] : await fetchAll<"Keyspace">(openApi(this.#context), path);
    // The keyspace that needs the most nodes goes first, so that a cluster that is too small is left
    // unchanged.
    for (const saved of unseen.toSorted((a, b) => (b.shape.replicas ?? 0) - (a.shape.replicas ?? 0))) {
      const found = existing.find(({ name }) => name === saved.name);
      if (found !== undefined) this.#compare(saved, found);
      // Placement creates the default keyspace itself (R31).
      else if (saved.name !== "default") await this.#create(saved);
      this.#seen.add(saved.name);
    }
    for (const saved of keyspaces) if (this.#toSplit.has(saved.name)) await this.#split(saved);
  }

  #compare({ name, shape }: SavedKeyspace, found: Received<"Keyspace">): void {
    const fields = (["partition", "slots", "shards", "replicas", "tier"] as const).filter(
      (field) => shape[field] !== undefined && found[field] !== undefined && shape[field] !== found[field],
    );
    if (fields.length === 0) return;
    const differences = fields.map((field) => `${field} ${found[field]} (backup: ${shape[field]})`);
    this.#warn(`keyspace ${name} exists and keeps its ${differences.join(", ")}`);
  }

  async #create(saved: SavedKeyspace): Promise<void> {
    const { name, shape } = saved;
    const needsSplits = shape.partition === "range" && !saved.isEvenlySplit;
    try {
      await send(this.#context, {
        method: "POST",
        path,
        body: { name, ...shape, ...(needsSplits ? { shards: 1 } : {}) },
      });
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      const fix = `to restore it in another shape, create it first; the backup has: kvorum keyspaces create ${name} ${flagsOf(shape)}`;
      throw new CommandError(error.exitCode, `cannot create keyspace ${name}: ${error.message}\n  ${fix}`);
    }
    this.created.push(name);
    if (needsSplits) this.#toSplit.add(name);
  }

  /** A failed split does not stop the restore: the keys matter more, and shards split as they grow. */
  async #split({ name, boundaries }: SavedKeyspace): Promise<void> {
    try {
      for (const boundary of boundaries) await this.#splitAt(name, Buffer.from(boundary, "hex"));
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      this.#toSplit.delete(name);
      this.#warn(
        `keyspace ${name} has fewer shards than in the backup, because a split failed: ${error.message}`,
      );
    }
  }

  async #splitAt(keyspace: string, key: Buffer): Promise<void> {
    const context = this.#context;
    for (const pauseMs of [...splitPausesMs, undefined]) {
      try {
        const locate = { method: "GET", path: "/v1/admin/locate", query: { keyspace, key } } as const;
        const { shard } = asDocument(await openApi(context).json(locate));
        const body = { at: { base64: key.toString("base64") } };
        const { operation } = await send(context, {
          method: "POST",
          path: `/v1/admin/shards/${shard}/split`,
          body,
        });
        return await this.#await(String(operation));
      } catch (error) {
        if (pauseMs === undefined || !(error instanceof CommandError)) throw error;
        await context.io.sleep(pauseMs);
      }
    }
  }

  async #await(operation: string): Promise<void> {
    for (let polls = 1; ; polls++) {
      const { state } = await fetchOne<"Operation">(this.#context, `/v1/admin/operations/${operation}`);
      if (state === "done") return;
      if (state !== "running" || polls === splitPollsMax)
        throw new CommandError(exitCodes.failed, `the state of operation ${operation} is ${state}`);
      await this.#context.io.sleep(splitPollMs);
    }
  }

  #warn(text: string): void {
    this.#context.io.err(`kvorum: warning: ${text}\n`);
  }
}

function flagsOf(shape: Shape): string {
  return Object.entries(shape)
    .flatMap(([name, value]) => (value === undefined ? [] : [`--${name} ${value}`]))
    .join(" ");
}
