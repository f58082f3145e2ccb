import { type RecordedPage, recount } from "#client/shared";
import type { ApiType } from "#proto";
import { plural } from "#runtime";
import { withAction } from "../../api/action.ts";
import { type Api, openApi } from "../../api/api.ts";
import { asDocument } from "../../api/documents.ts";
import { pathOf } from "../../api/keys.ts";
import { Pager } from "../../api/pager.ts";
import { RequestError } from "../../api/request.ts";
import type { Context } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import type { KeyProgress } from "../../output/key-progress.ts";
import { deferInterrupt } from "./interruption.ts";
import { undoLine } from "./undo-line.ts";

type Page = ApiType<"DeletedRange">;

/** The first character of a cursor once all keys are deleted, and only their history remains. */
const purgeMarker = "~";
/** The highest `limit` of `/v1/history`. */
const changesMax = 10_000;
/** A page that times out loses its count, so it gets longer than the pages of other commands. */
const limitFactor = 3;

interface Selection {
  readonly prefix: string;
  readonly action: string;
  readonly purges: boolean;
}

export interface Deleted {
  readonly deleted: number;
  /** False if `deleted` is a lower bound, because a response was lost and no history has its deletes. */
  readonly isExact: boolean;
  /** Whether an undo has anything to revert. */
  readonly isRecorded: boolean;
  /** The commit times of the first and the last delete, if they are known. */
  readonly since?: number | undefined;
  readonly until?: number | undefined;
}

/** Each request deletes what it can before its deadline, and returns a cursor for the rest (R138). */
export class PrefixDelete {
  readonly #context: Context;
  readonly #selection: Selection;
  readonly #progress: KeyProgress;
  readonly #api: Api;
  readonly #checkInterrupt: () => void;
  readonly #pager: Pager;
  #last: Page | undefined;
  #deleted = 0;
  /** An attempt may have deleted keys that no response has counted. */
  #isInDoubt = false;

  constructor(context: Context, selection: Selection, progress: KeyProgress) {
    this.#context = context;
    this.#selection = selection;
    this.#progress = progress;
    this.#api = openApi(context);
    this.#checkInterrupt = deferInterrupt(context);
    this.#pager = new Pager(context, this.#checkInterrupt);
  }

  /** @throws CommandError that says what was deleted */
  async run(): Promise<Deleted> {
    const { io } = this.#context;
    const startMs = io.nowMs();
    this.#progress.start("deleted");
    try {
      do await this.#next();
      while (typeof this.#last?.cursor === "string");
    } catch (error) {
      throw error instanceof CommandError ? this.#withCount(error) : error;
    }
    const deleted = this.#deleted;
    const { action, since, until } = this.#last ?? {};
    if (!this.#isInDoubt)
      return { deleted, isExact: true, isRecorded: deleted > 0 && since !== undefined, since, until };
    // The times of a lost page are not known, so only the action selects all deletes.
    const recorded = action === undefined ? -1 : await this.#countRecorded(io.nowMs() - startMs);
    const isExact = recorded >= deleted;
    return {
      deleted: isExact ? recorded : deleted,
      isExact,
      isRecorded: action !== undefined && recorded !== 0,
    };
  }

  get #isPurging(): boolean {
    return this.#last?.cursor?.startsWith(purgeMarker) === true;
  }

  async #next(): Promise<void> {
    this.#checkInterrupt();
    const wasPurging = this.#isPurging;
    this.#last = await this.#pager.page((limitMs) => this.#send(limitFactor * limitMs));
    this.#deleted += Number(this.#last.deleted);
    if (this.#isPurging && !wasPurging) this.#progress.start("erasing the history:", 0, "page");
    else this.#progress.advance(wasPurging ? 1 : Number(this.#last.deleted));
  }

  async #send(defaultTimeoutMs: number): Promise<Page> {
    const { prefix, action, purges } = this.#selection;
    const query = {
      prefix,
      all: prefix === "" ? "true" : undefined,
      purge: purges ? "true" : undefined,
      cursor: this.#last?.cursor ?? undefined,
    };
    const onUnknown = (): void => {
      this.#isInDoubt ||= !this.#isPurging;
    };
    const path = pathOf(this.#context, "scan");
    try {
      const request = { method: "DELETE", path, query, harmless: true, onUnknown, defaultTimeoutMs } as const;
      return asDocument(await withAction(this.#api, action).json(request)) as Page;
    } catch (error) {
      if (error instanceof RequestError) this.#deleted += error.problem.deleted_at_least ?? 0;
      throw error;
    }
  }

  /** @returns the number of the action's deletes in the key history, or -1 if that cannot tell */
  async #countRecorded(tookMs: number): Promise<number> {
    this.#progress.start("a response was lost; recounted");
    try {
      return await recount(tookMs, (cursor) => this.#readRecorded(cursor));
    } catch (error) {
      if (error instanceof CommandError) return -1;
      throw error;
    }
  }

  async #readRecorded(cursor: string | undefined): Promise<RecordedPage> {
    const { prefix, action } = this.#selection;
    const path = pathOf(this.#context, "history");
    const query = { prefix, action, order: "key", values: "false", limit: String(changesMax), cursor };
    this.#checkInterrupt();
    const page = await this.#pager.page((defaultTimeoutMs) =>
      this.#api.json({ method: "GET", path, query, defaultTimeoutMs }),
    );
    const { items } = asDocument(page);
    if (!Array.isArray(items)) throw new CommandError(exitCodes.failed, "the response has no list of items");
    this.#progress.advance(items.length);
    return page as RecordedPage;
  }

  #withCount(error: CommandError): CommandError {
    const { prefix, action, purges } = this.#selection;
    const deleted = this.#deleted;
    const page = this.#last;
    const hasBegun = deleted > 0 || this.#isInDoubt || (purges && page !== undefined);
    if (!hasBegun && error.exitCode !== exitCodes.unknown) return error;
    // The times of the request that failed are not known, so only the action selects all deletes.
    const undo = undoLine(this.#context, { prefix, action });
    const count = `${this.#isInDoubt ? "at least " : ""}${plural(deleted, "key was", "keys were")}`;
    const lines = [
      error.message,
      ...(deleted === 0 ? [] : [`${count} deleted before the failure`]),
      ...(purges ? ["the purge is not complete: run the command again"] : []),
      ...(page === undefined && !purges
        ? [`if the keyspace keeps key history, this undoes what was deleted: ${undo}`]
        : []),
      ...(page?.action === undefined ? [] : [`to undo this: ${undo}`]),
    ];
    return new CommandError(exitCodes.unknown, lines.join("\n  "));
  }
}
