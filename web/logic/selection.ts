/**
 * Which changes of key history the user has selected: as form fields, as a link and as a request.
 * @module
 */
import { parseAgoMs } from "#client/shared";
import type { Scope, Selection, Version } from "../api/types.ts";
import { exactTime, parseShownTime } from "./format.ts";
import { hrefOf, type Route } from "./route.ts";

/** The text of the form's fields. An empty one selects everything. */
export type Filters = Readonly<Record<"since" | "until" | "by" | "action" | "type", string>>;

export function filtersIn(parameters: Route["parameters"]): Filters {
  const { since = "", until = "", by = "", action = "", type = "" } = parameters;
  return { since, until, by, action, type };
}

export function historyHref({ keyspace, prefix, key }: Scope, filters: Partial<Filters> = {}): string {
  return hrefOf("data", { keyspace, prefix, key, view: "history", ...filtersIn(filters) });
}

export function selectionOf(scope: Scope, filters: Filters, nowMs: number): Selection {
  return { ...scope, ...resolveFilters(filters, nowMs) };
}

/**
 * Turns durations and the page's own times into exact times, so that every page of a request selects the same
 * changes. The server checks all other text, including a field with only spaces, which must not select
 * everything.
 * @param nowMs - by the server's clock
 */
export function resolveFilters(filters: Filters, nowMs: number): Omit<Selection, keyof Scope> {
  const given = (text: string): string | undefined => (text === "" ? undefined : text.trim() || text);
  const timeOf = (text: string, end: "first" | "last"): string | undefined => {
    const shown = parseShownTime(text.trim(), nowMs);
    if (shown !== undefined) return exactTime(shown[end]);
    const agoMs = parseAgoMs(text.trim());
    return agoMs === undefined ? given(text) : exactTime(1_000 * Math.max(0, Math.floor(nowMs) - agoMs));
  };
  const { since, until, by, action, type } = filters;
  return {
    since: timeOf(since, "first"),
    until: timeOf(until, "last"),
    by: given(by),
    action: given(action),
    type: given(type),
  };
}

/** Selects the bulk command that made a change, or else its transaction. */
export function filtersAround({
  time,
  by = "",
  action,
}: Pick<Version, "time" | "by" | "action">): Partial<Filters> {
  return action === undefined ? { since: exactTime(time), until: exactTime(time), by } : { action };
}

/** @returns why these changes cannot be undone, if the fields alone show that */
export function whyNoUndo({ since, action, type }: Filters): string | undefined {
  if (type === "expire") return "An expiry cannot be undone.";
  return since === "" && action === "" ? "An undo needs a start time or an action." : undefined;
}
