import { UndoRun } from "#client/shared";
import type { ApiType } from "#proto";
import { plural } from "#runtime";
import type { Api } from "../../api/api.ts";
import { asDocument } from "../../api/documents.ts";
import { pathOf } from "../../api/keys.ts";
import type { Pager } from "../../api/pager.ts";
import type { Request } from "../../api/request.ts";
import type { Context } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import type { UndoArguments } from "./undo-line.ts";

export type Page = ApiType<"UndoPage">;
export type UndoneKey = ApiType<"UndoneKey">;
export type Result = UndoneKey["result"];

const samplesMax = 5;
export const resultTexts: Readonly<Record<Result, string>> = {
  restored: "to restore",
  deleted: "to delete",
  unchanged: "already as before",
  changed: "skipped: changed again since",
  outside: "skipped: its transaction also wrote keys outside the selection",
  linked: "skipped: it shares a transaction with a change that is not reverted",
  expired: "skipped: the TTL of the earlier value has ended",
  lease: "skipped: the lease of the earlier value has ended or is full",
  partial: "skipped: changed while the other keys of its transaction were reverted",
  index: "skipped: it needs an index to be built or dropped",
  duplicate: "skipped: another record has its earlier value in a unique index",
};
/** What the user can do about each reason for a skip. */
const remedies: Readonly<Partial<Record<Result, string>>> = {
  changed:
    "to discard the later changes too, undo the key with --since alone; to keep them, combine the earlier value with the present one, with kvorum put or kvorum incr",
  linked: "resolve the other skipped keys of its transaction and repeat the undo, and omit --type",
  expired: "if the earlier value is still needed, write it with kvorum put and a new TTL",
  lease: "if the earlier value is still needed, write it with kvorum put, without that lease",
  partial: "compare the key with the other keys of its transaction, and correct it with kvorum put",
  outside:
    "select a shorter prefix that has all keys of the transactions; for a collection, --prefix 'NAME!'",
  index:
    "an undo builds and drops no index. If one is younger than the earlier records, call dropIndex, repeat the undo, and call buildIndex",
  duplicate: "change or delete the records that have the unique values now, and repeat the undo",
};
export const results = Object.keys(resultTexts) as Result[];

export interface TallyOptions {
  readonly api: Api;
  readonly pager: Pick<Pager, "page">;
  readonly isDryRun: boolean;
}

/** The client's run of an undo over the command's requests, with what the command prints about it. */
export class Tally extends UndoRun<Page> {
  override readonly counts = Object.fromEntries(results.map((one) => [one, 0])) as Record<Result, number>;
  readonly samples: UndoneKey[] = [];
  /** The lists and index entries of collections, which `counts` omits. */
  indexKeys = 0;
  isNearLimit = false;
  /** The window has every change since the keyspace was created. */
  isComplete = true;
  /** A write has had no response, so `reverted` may be too low until the run has finished. */
  hasLostResponse = false;

  constructor(context: Context, given: UndoArguments, options: TallyOptions) {
    super((cursor) => this.#request(context, given, options, cursor));
  }

  override async next(): Promise<Page> {
    const page = await super.next();
    this.indexKeys += page.index_keys;
    this.isComplete &&= page.complete === true;
    this.isNearLimit ||= page.near_limit === true;
    this.hasLostResponse ||= page.in_doubt > 0 || this.writes > this.written;
    for (const key of [...page.samples, ...page.skipped])
      if (this.samples.filter(({ result }) => result === key.result).length < samplesMax)
        this.samples.push(key);
    return page;
  }

  get total(): number {
    return results.reduce((sum, result) => sum + this.counts[result], 0);
  }

  get writes(): number {
    return this.counts.restored + this.counts.deleted;
  }

  get skipped(): number {
    return this.total - this.writes - this.counts.unchanged;
  }

  get advice(): string {
    const reasons = results.filter((result) => this.counts[result] > 0 && result in remedies);
    return reasons.map((result) => `${result}: ${remedies[result]}\n`).join("");
  }

  get summary(): string {
    const { restored, deleted, unchanged } = this.counts;
    return [
      `restored ${plural(restored, "key")}, deleted ${deleted}, skipped ${this.skipped}`,
      ...(unchanged > 0 ? [`${unchanged} already as before`] : []),
      ...(this.indexKeys > 0 ? [`${plural(this.indexKeys, "index key")} followed the records`] : []),
    ].join("; ");
  }

  async #request(
    context: Context,
    given: UndoArguments,
    { api, pager, isDryRun }: TallyOptions,
    cursor: string | undefined,
  ): Promise<Page> {
    const query = {
      ...given,
      all: given.prefix === "" ? "true" : undefined,
      since: given.since?.toString(),
      until: given.until?.toString(),
      dry_run: isDryRun ? "true" : undefined,
      cursor,
    };
    const onUnknown = (): void => {
      this.hasLostResponse = true;
    };
    const request: Request = {
      method: "POST",
      path: pathOf(context, "undo"),
      query,
      harmless: true,
      onUnknown,
    };
    const page = asDocument(
      await pager
        .page((defaultTimeoutMs) => api.json({ ...request, defaultTimeoutMs }))
        .catch((error: unknown) => {
          // A dry run writes nothing, whatever has become of its request.
          if (isDryRun && error instanceof CommandError && error.exitCode === exitCodes.unknown)
            throw new CommandError(exitCodes.unavailable, error.message);
          throw error;
        }),
    );
    if (page["counts"] === undefined)
      throw new CommandError(exitCodes.failed, "the response lacks the counts: is this a Kvorum node?");
    return page as Page;
  }
}
