/**
 * `purge=true` on a delete: after the delete, the versions of its keys are erased too.
 * @module
 */
import { type Attribution, noAttribution, noBytes, timeMicrosMax } from "#proto";
import type { PurgeIntent, PurgeOutcome } from "#router/routing";
import { Problem } from "../../api/problem.ts";
import { cursorOf, positionOf } from "../../request/key-range.ts";
import { badParameter, type Query } from "../../request/query.ts";
import type { HandlerContext } from "../context.ts";

/** The first character of a cursor into the purge. No cursor of the delete before it has that. */
const marker = "~";
/** Within a key's versions, the marker is followed by `untilMicros` and a dot. */
const timePattern = /^~(?:(\d{1,16})\.)?/;
/** A purge gets at least this long, even if its delete has taken the whole timeout. */
const purgeMsMin = 250;

/** The purge of one request. It defeats an undo, so the caller must have checked for the admin level. */
export class PurgeRequest {
  readonly #context: HandlerContext;
  readonly #intent: PurgeIntent;
  readonly #deadlineMs: number;

  /** Create it before the delete, whose duration counts against the timeout. */
  constructor(context: HandlerContext, intent: PurgeIntent) {
    this.#context = context;
    this.#intent = intent;
    this.#deadlineMs = context.clock.nowMs() + intent.timeoutMs;
  }

  /** The attribution of the delete before the purge. With it, the delete also works on a full disk (R36). */
  attributionOf(given: Attribution | undefined): Attribution {
    return { ...noAttribution, ...given, isPurge: true };
  }

  run(done: (outcome: PurgeOutcome) => void): void {
    const { router, clock } = this.#context;
    const timeoutMs = Math.max(purgeMsMin, this.#deadlineMs - clock.nowMs());
    router.purge({ ...this.#intent, timeoutMs }, done);
  }
}

/** The error of a request whose delete is complete, and whose purge is not. */
export function unfinishedPurge(outcome: PurgeOutcome): Problem {
  const cause = outcome.kind === "failed" ? ` (${outcome.detail})` : "";
  const detail = `the delete was applied, but old versions remain${cause}: repeat the request`;
  return new Problem("timeout", detail, { outcome: "unknown" });
}

/** After a failure, the caller gets the result of its delete now, and meets the error when it continues. */
export function purgeCursorAfter(outcome: PurgeOutcome): string | null {
  if (outcome.kind === "failed") return marker + cursorOf(noBytes);
  const { rest, untilMicros } = outcome;
  if (rest === undefined) return null;
  return `${marker}${untilMicros === undefined ? "" : `${untilMicros}.`}${cursorOf(rest)}`;
}

/**
 * @returns where the purge continues; undefined while the delete does.
 * @throws Problem bad_parameter
 */
export function readPurgeCursor(query: Query): Pick<PurgeIntent, "from" | "untilMicros"> | undefined {
  const cursor = query.take("cursor");
  if (cursor?.startsWith(marker) !== true) return undefined;
  if (query.take("purge") !== true) throw badParameter("cursor", "belongs to a request with purge=true");
  const [head = marker, time] = timePattern.exec(cursor) ?? [];
  const untilMicros = time === undefined ? undefined : Math.min(Number(time), timeMicrosMax);
  return { from: positionOf(cursor.slice(head.length)), untilMicros };
}
