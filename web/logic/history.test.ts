import * as fc from "fast-check";
import { describe, expect, it, vi } from "vitest";
import { HistoryError } from "../api/history-error.ts";
import type { Content, UndoPage } from "../api/types.ts";
import { diffLines, diffOf, editsMax } from "./diff.ts";
import { exactTime } from "./format.ts";
import { explain, mayHaveWritten } from "./history-errors.ts";
import { parseRoute } from "./route.ts";
import { filtersAround, filtersIn, historyHref, selectionOf, whyNoUndo } from "./selection.ts";
import {
  noPages,
  type Progress,
  pausesMs,
  revertedBy,
  runOf,
  runPages,
  samplesMax,
  skippedMax,
  totalsOf,
  withPage,
} from "./undo.ts";
import { shownBytesMax } from "./values.ts";

const noon = Date.UTC(2026, 2, 1, 12) * 1_000;
const scope = { keyspace: "default", prefix: "users/" };

describe("a diff", () => {
  const content = (value: string | number[]): Content => ({
    value: typeof value === "string" ? new TextEncoder().encode(value) : Uint8Array.from(value),
    contentType: "",
  });
  const signs = { same: " ", added: "+", removed: "-" };
  const rowsOf = (before: string | null, after: string | null): unknown => {
    const diff = diffOf(before === null ? null : content(before), after === null ? null : content(after));
    return "rows" in diff
      ? diff.rows.map((row) => (row.kind === "fold" ? row.lines : signs[row.kind] + row.text))
      : diff;
  };

  it("has both sides, and the fewest edits", async () => {
    const commonOf = (a: string[], b: string[]): number => {
      let row: number[] = [];
      for (const line of a) {
        const next: number[] = [];
        for (const [i, other] of b.entries())
          next[i] = line === other ? (row[i - 1] ?? 0) + 1 : Math.max(row[i] ?? 0, next[i - 1] ?? 0);
        row = next;
      }
      return row.at(-1) ?? 0;
    };
    const side = fc.array(fc.constantFrom("a", "b", "c", ""), { maxLength: 12 });
    await fc.assert(
      fc.property(side, side, (a, b) => {
        const lines = diffLines(a, b) ?? [];
        const without = (kind: string): string[] =>
          lines.filter((line) => line.kind !== kind).map(({ text }) => text);
        expect([without("added"), without("removed")]).toEqual([a, b]);
        expect(lines.length).toBe(a.length + b.length - commonOf(a, b));
      }),
      { numRuns: 500 },
    );
  });

  it("indents JSON without rounding its numbers, and shows a change of its white space as text", () => {
    expect(rowsOf('{"a":1,"b":9007199254740993}', '{"a":1,"b":9007199254740992}')).toEqual([
      " {",
      '   "a": 1,',
      '-  "b": 9007199254740993',
      '+  "b": 9007199254740992',
      " }",
    ]);
    expect(rowsOf('{"a":1}', '{"a": 1}')).toEqual(['-{"a":1}', '+{"a": 1}']);
  });

  it("folds unchanged lines, and escapes invisible characters", () => {
    const lines = [..."abcdefghijk"];
    expect(rowsOf(lines.join("\n"), lines.with(5, "f\r\u202e").join("\n"))).toEqual([
      2,
      " c",
      " d",
      " e",
      "-f",
      "+f\\x0d\\u{202e}",
      " g",
      " h",
      " i",
      2,
    ]);
  });

  it("tells an absent key from an empty value", () => {
    expect([rowsOf(null, ""), rowsOf("", null), rowsOf("", "")]).toEqual([["+"], ["-"], { kind: "equal" }]);
  });

  it("has only an offset for binary, large and rewritten values", () => {
    expect(diffOf(content([1, 2]), content([1, 2, 255]))).toEqual({ kind: "binary", offset: 2 });
    const large = "x".repeat(shownBytesMax);
    expect(rowsOf(`${large}a`, `${large}b`)).toEqual({ kind: "large", offset: shownBytesMax });
    expect(rowsOf("a", `a${"\n".repeat(editsMax + 1)}`)).toEqual({ kind: "rewritten", offset: 1 });
  });
});

describe("a selection", () => {
  it.each([
    [0, "2026-03-01T12:00:00.000042Z"],
    [-330, "2026-03-01T17:30:00.000042+05:30"],
    [210, "2026-03-01T08:30:00.000042-03:30"],
  ])("names a commit time exactly %i minutes behind UTC", (offset, text) => {
    using _ = vi.spyOn(Date.prototype, "getTimezoneOffset").mockReturnValue(offset);
    expect(exactTime(noon + 42)).toBe(text);
  });

  it("counts durations back from the server's time, and takes no blank field for an empty one", () => {
    const filters = filtersIn({ since: " 10m", until: "2026-03-01T12:00:00Z ", by: " " });
    expect(selectionOf(scope, filters, noon / 1_000)).toEqual({
      ...scope,
      since: exactTime(noon - 600e6),
      until: "2026-03-01T12:00:00Z",
      by: " ",
    });
  });

  it("takes the durations of the command line, and now", () => {
    const selection = selectionOf(scope, filtersIn({ since: "1m30s", until: "now" }), noon / 1_000);
    expect(selection).toMatchObject({ since: exactTime(noon - 90e6), until: exactTime(noon) });
  });

  it("survives its link", () => {
    const filters = filtersIn({ since: "2026-03-01T17:30:00+05:30", action: "a&key=b" });
    const { parameters } = parseRoute(historyHref(scope, filters));
    expect([filtersIn(parameters), parameters["key"]]).toEqual([filters, undefined]);
  });

  it("around a change is its action, or else its transaction", () => {
    expect(filtersAround({ time: noon, by: "ops", action: "delete-1" })).toEqual({ action: "delete-1" });
    expect(filtersAround({ time: noon, by: "ops" })).toEqual({
      since: exactTime(noon),
      until: exactTime(noon),
      by: "ops",
    });
  });

  it("can be undone only with a start or an action", () => {
    const can = (given: Record<string, string>): boolean => whyNoUndo(filtersIn(given)) === undefined;
    expect(
      [{ by: "ops" }, { since: "1m" }, { action: "a" }, { since: "1m", type: "expire" }].map(can),
    ).toEqual([false, true, true, false]);
  });
});

describe("an undo", () => {
  const page = (more: Partial<UndoPage>): UndoPage => ({
    counts: { restored: 2 },
    samples: [],
    skipped: [],
    first: noon,
    until: noon + 9,
    resolved: noon + 10,
    earliest: noon - 1,
    near_limit: false,
    index_keys: 0,
    written: 0,
    in_doubt: 0,
    action: "undo-1",
    cursor: null,
    ...more,
  });

  it("remembers that any page was near the byte limit", () => {
    const first = withPage(noPages, page({ cursor: "a" }));
    expect(first.isNearLimit).toBe(false);
    expect(withPage(withPage(first, page({ near_limit: true })), page({})).isNearLimit).toBe(true);
  });

  it("counts once the keys that a page has reverted ahead of its cursor", () => {
    const first = withPage(noPages, page({ written: 5, cursor: "a" }));
    expect(revertedBy(first)).toBe(5);
    expect(revertedBy(withPage(first, page({ counts: { restored: 4 }, written: 1 })))).toBe(6);
  });

  it("counts all keys, and keeps a bounded number of each result", () => {
    const many = (result: "restored" | "changed") =>
      Array.from({ length: 150 }, (_, i) => ({ key: `${i}`, result }));
    const full = page({
      counts: { restored: 150, changed: 150 },
      samples: many("restored"),
      skipped: many("changed"),
    });
    const tally = [
      full,
      full,
      page({ counts: { partial: 1 }, skipped: [{ key: "p", result: "partial" }] }),
    ].reduce(withPage, noPages);
    expect(totalsOf(tally)).toMatchObject({ writes: 300, skipped: 301, keys: 601 });
    expect([tally.samples.length, tally.skipped.length, tally.skipped.at(-1)?.key]).toEqual([
      samplesMax,
      skippedMax + 1,
      "p",
    ]);
  });

  it("R78: runs exactly the selection of a complete preview", () => {
    const selection = { ...scope, action: "delete-1" };
    const begun = withPage(noPages, page({ first: noon + 1, cursor: "c" }));
    expect(runOf(selection, begun, "undo-2")).toBeUndefined();
    const whole = withPage(begun, page({ first: noon + 5 }));
    expect(runOf(selection, whole, "undo-2")).toEqual({
      selection: { ...selection, since: exactTime(noon + 1), until: exactTime(noon + 9) },
      run: { action: "undo-2", after: noon + 10, keys: 4 },
    });
    expect(runOf({ ...selection, since: "T" }, whole, "undo-2")?.selection.since).toBe("T");
    expect(runOf(selection, withPage(noPages, page({ counts: { changed: 1 } })), "undo-2")).toBeUndefined();
  });

  it("R139: repeats a page through an outage, and remembers that a response was lost", async () => {
    const lost = new HistoryError({ code: "timeout", detail: "", outcome: "unknown" });
    const run = async (outage: number): Promise<unknown[]> => {
      const responses = [page({ cursor: "a", index_keys: 3 }), ...Array(outage).fill(lost), page({})];
      const load = (): Promise<UndoPage> => {
        const next: UndoPage | Error = responses.shift();
        return next instanceof Error ? Promise.reject(next) : Promise.resolve(next);
      };
      const reports: Progress[] = [];
      const report = (progress: Progress): unknown => reports.push(progress);
      await runPages(noPages, load, new AbortController().signal, report, async () => {});
      const { state, tally } = reports.at(-1) ?? expect.unreachable();
      return [state, revertedBy(tally), tally.indexKeys, tally.hasLostResponse];
    };
    expect(await run(0)).toEqual(["done", 4, 3, false]);
    expect(await run(pausesMs.length)).toEqual(["done", 4, 3, true]);
    expect(await run(pausesMs.length + 1)).toEqual(["failed", 2, 3, true]);
  });

  it("counts the page in flight at a stop, and continues at its cursor after a stop or a failure", async () => {
    const stop = new AbortController();
    const responses = [page({ cursor: "a" }), undefined, page({ cursor: "b" }), page({})];
    const cursors: unknown[] = [];
    const load = (cursor: string | undefined): Promise<UndoPage> => {
      cursors.push(cursor);
      stop.abort();
      const next = responses.shift();
      return next === undefined ? Promise.reject(new Error("lost")) : Promise.resolve(next);
    };
    const reports: Progress[] = [];
    for (const signal of [stop.signal, new AbortController().signal, new AbortController().signal])
      await runPages(reports.at(-1)?.tally ?? noPages, load, signal, (progress) => reports.push(progress));
    expect(cursors).toEqual([undefined, "a", "a", "b"]);
    expect(reports.map(({ state, tally }) => `${state} ${totalsOf(tally).writes}`)).toEqual([
      "running 0",
      "stopped 2",
      "running 2",
      "failed 2",
      "running 2",
      "running 4",
      "done 6",
    ]);
  });
});

it("a failure says what to do, and whether keys may have been written (R24)", () => {
  const compacted = { code: "compacted", detail: "", outcome: "not_applied" } as const;
  const isOff = new HistoryError({ ...compacted, problem: {} });
  expect(explain(isOff, "users").command).toBe("kvorum keyspaces set users --history 24h");
  expect(explain(new HistoryError({ ...compacted, problem: { earliest: noon } }), "users")).toEqual({
    text: expect.stringContaining(`starts at ${exactTime(noon)}`),
    canRepeat: false,
  });
  const lost = new HistoryError({ code: "timeout", detail: "the request timed out", outcome: "unknown" });
  expect(explain(lost, "users")).toEqual({ text: "The request timed out.", canRepeat: true });
  expect([isOff, lost, new Error("?")].map(mayHaveWritten)).toEqual([false, true, true]);
});
