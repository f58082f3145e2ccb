import { type Api, openApi } from "../../api/api.ts";
import { print } from "../../api/documents.ts";
import { basePath } from "../../api/keys.ts";
import { keyspace, stream } from "../../args/flags.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { plainText } from "../../output/values.ts";
import {
  batchesOf,
  checkValueSize,
  deferInterrupt,
  keyCount,
  putAll,
  withProgress,
} from "../data/bulk-put.ts";
import { isExpired, type Row } from "../data/rows.ts";
import type { PartLine } from "./parts.ts";
import { KeyspaceRestorer } from "./restore-keyspaces.ts";
import { type Section, sectionsOf } from "./source.ts";

interface SavedRow extends Row {
  /** The revision in the backup. */
  readonly revision: number;
}

/**
 * `kvorum restore DIR|FILE|-`: writes the keys that are missing or older than in the backup, and keeps newer
 * ones. The backup is checked, compared with the cluster's limits, and given its keyspaces before the first
 * key is written.
 */
export const restore: Run = async (context) => {
  const restorer = new Restorer(context);
  try {
    for await (const section of sectionsOf(context, context.args[0] ?? "")) await restorer.restore(section);
  } catch (error) {
    throw withProgress(error, restorer.progress());
  }
  const { restored, newer, expired, hasFoundKeyspace } = restorer;
  const wanted = context.values.get(keyspace);
  if (wanted !== undefined && !hasFoundKeyspace)
    throw new CommandError(exitCodes.notFound, `the backup has no keyspace ${wanted}`);
  if (expired > 0) context.io.err(`kvorum: skipped ${keyCount(expired)} that had expired\n`);
  return print(context, { restored, newer, expired }, () => `${restorer.summary()}\n`);
};

class Restorer {
  restored = 0;
  newer = 0;
  expired = 0;
  hasFoundKeyspace = false;
  /** Keys whose write got no definite response. */
  #unknown = 0;
  readonly #context: Context;
  readonly #keyspaces: KeyspaceRestorer;
  #api: Api | undefined;

  constructor(context: Context) {
    this.#context = context;
    this.#keyspaces = new KeyspaceRestorer(context);
  }

  async restore(section: Section): Promise<void> {
    const context = this.#context;
    const keyspaces = section.keyspaces.filter(({ name }) => this.#isWanted(name));
    const [heaviest] = keyspaces.toSorted((a, b) => b.largest.bytes - a.largest.bytes);
    if (heaviest === undefined) return;
    this.hasFoundKeyspace = true;
    const { bytes, key } = heaviest.largest;
    await checkValueSize(context, bytes, `the value of ${plainText(key)} in keyspace ${heaviest.name}`);
    await this.#keyspaces.prepare(keyspaces);
    // With --stream the command may be blocked on its input, where Ctrl-C must still end it.
    const checkInterrupt = context.values.get(stream, false) ? undefined : deferInterrupt(context);
    const lines = section.content()[Symbol.asyncIterator]();
    try {
      for (let next = await lines.next(); next.done !== true; next = await lines.next()) {
        if (next.value.kind !== "head" || !this.#isWanted(next.value.head.keyspace)) continue;
        const base = basePath(next.value.head.keyspace);
        for await (const batch of batchesOf(this.#rowsOfPart(lines))) {
          checkInterrupt?.();
          await this.#put(base, batch);
        }
      }
    } finally {
      await lines.return?.();
    }
  }

  summary(): string {
    const kept = this.newer === 0 ? "" : `, kept ${this.newer} that are newer in the cluster`;
    return `restored ${keyCount(this.restored)}${kept}`;
  }

  /** What was changed before a failure. */
  progress(): string {
    const { created } = this.#keyspaces;
    const keyspaces = created.length === 0 ? "" : `; keyspaces created: ${created.join(", ")}`;
    if (this.restored + this.#unknown === 0) return `no key was restored${keyspaces}`;
    const unknown = this.#unknown === 0 ? "" : `; ${this.#unknown} more may have been written`;
    return `${this.summary()}${unknown}${keyspaces}; they stay, and a repeated restore skips them`;
  }

  #isWanted(name: string): boolean {
    return this.#context.values.get(keyspace, name) === name;
  }

  /** Consumes `lines` up to the end of the current part. */
  async *#rowsOfPart(lines: AsyncIterator<PartLine>): AsyncIterable<SavedRow> {
    for (
      let next = await lines.next();
      next.done !== true && next.value.kind === "item";
      next = await lines.next()
    ) {
      const { row, revision } = next.value;
      if (isExpired(row)) this.expired += 1;
      else yield { ...row, revision, ifRevision: 0 };
    }
  }

  /** Creates the absent keys, then replaces the older ones unless they have changed again. */
  async #put(base: string, batch: readonly SavedRow[]): Promise<void> {
    this.#api ??= openApi(this.#context);
    const { outcomes, error } = await putAll(this.#context, this.#api, base, batch);
    const older: SavedRow[] = [];
    for (const [i, row] of batch.entries()) {
      const outcome = outcomes[i];
      if (outcome?.kind === "written") this.restored += 1;
      else if (outcome?.kind === "unknown") this.#unknown += 1;
      else if (outcome?.kind !== "conflict") continue;
      else if (row.ifRevision === 0 && outcome.revision > 0 && outcome.revision < row.revision)
        older.push({ ...row, ifRevision: outcome.revision });
      else this.newer += 1;
    }
    if (error !== undefined) throw error;
    if (older.length > 0) await this.#put(base, older);
  }
}
