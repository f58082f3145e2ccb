import { expect, it } from "vitest";
import { partLines } from "../testing/archive-fixture.ts";
import { copyParts } from "./part-copy.ts";

const starts = ["", "01", "02", "03", "04"];

/** The first part is the longest, so the others end before it. */
function linesOf(start: string): readonly string[] {
  const rows = Array.from({ length: start === "" ? 50 : 10 }, (_, i) => ({ key: `é${i}`, value: "v" }));
  return partLines({ start, end: starts[starts.indexOf(start) + 1] ?? "" }, rows);
}

class Fixture {
  readonly committed: string[] = [];
  uncommittedMax = 0;
  openResponses = 0;

  copy(respond: (start: string) => Iterable<string>, isFirstOnly = false): Promise<void> {
    return copyParts({
      start: "",
      partsAtOnce: 3,
      isFirstOnly,
      open: async (start) => this.#stream(respond(start)),
      store: async (pieces, index) => {
        this.uncommittedMax = Math.max(this.uncommittedMax, index + 1 - this.committed.length);
        let text = "";
        for await (const piece of pieces) text += Buffer.from(piece).toString();
        return ({ head, keys }) => {
          const lines = linesOf(head.start);
          expect([text, keys]).toEqual([`${lines.join("\n")}\n`, lines.length - 2]);
          this.committed.push(head.start);
        };
      },
    });
  }

  *#stream(lines: Iterable<string>): Iterable<readonly string[]> {
    this.openResponses += 1;
    try {
      for (const line of lines) yield [line];
    } finally {
      this.openResponses -= 1;
    }
  }
}

it("copies a bounded number of parts at once, and commits them in order (R80)", async () => {
  const fixture = new Fixture();
  await fixture.copy(linesOf);
  expect(fixture).toMatchObject({ committed: starts, uncommittedMax: 3 });
});

it("requests no second part for a retry", async () => {
  const fixture = new Fixture();
  await fixture.copy(linesOf, true);
  expect(fixture).toMatchObject({ committed: [""], uncommittedMax: 1 });
});

it.each([
  ["line 12: .* checksum", linesOf("01").with(3, '{"key":"other","value":"v"}')],
  ["line 11: .* cut short", linesOf("01").slice(0, -1)],
  ["interrupted .* the dump is gone", linesOf("01").with(3, '{"error":{"detail":"the dump is gone"}}')],
  ["not a part", []],
])("commits only the parts before a failure, and ends the others (R80): %s", async (message, damaged) => {
  function* respond(start: string): Iterable<string> {
    if (start !== "02") return yield* start === "01" ? damaged : linesOf(start);
    yield* linesOf(start).slice(0, 1);
    for (;;) yield '{"key":"endless","value":"v"}';
  }
  const fixture = new Fixture();
  await expect(fixture.copy(respond)).rejects.toThrow(new RegExp(message));
  expect(fixture).toMatchObject({ committed: [""], openResponses: 0 });
});
