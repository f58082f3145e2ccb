import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { partNames } from "../settings.ts";
import {
  headlinesOf,
  pages,
  pending,
  type Results,
  renderPage,
  replaceSection,
  startResults,
} from "./page.ts";
import { untilQuiet } from "./quiet.ts";

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), "utf8");
const environment = {
  date: "2026-11-21T08:45:59.000Z",
  machine: "2 × Some CPU, 8 GiB, Linux 6 x64",
  node: "v20.20.0",
  version: "1.2.3",
  commit: "0123456789ab",
  peers: { etcd: "3.4.0" },
  syncUs: 900,
  loadAverage: 0.1,
};

const rendered = (results: Results): readonly string[] =>
  Object.entries(pages).map(([path, sections]) => renderPage(read(path), sections, results));

describe("the pages", () => {
  it("have the figures of every part, or none", () => {
    const text = Object.keys(pages).map(read).join("");
    const sections = Object.values(pages).flat().length;
    expect([0, sections]).toContain(text.split(pending).length - 1);
  });

  it("have no marked section that a run does not write", () => {
    for (const [path, sections] of Object.entries(pages)) {
      const marked = [...read(path).matchAll(/<!-- bench:(\S+) -->/g)].map(([, name]) => name);
      expect(marked.toSorted()).toEqual(sections.toSorted());
    }
  });

  it("lose all older figures when a whole run starts, and name that run's conditions", () => {
    const stored = { environment, parts: { space: { report: "old" } } };
    expect(startResults(stored, partNames, environment)).toEqual({ environment, parts: {} });
    const [readme = "", ...others] = rendered({ environment, parts: {} });
    expect(readme).toContain(pending);
    expect(others.join("").split(pending)).toHaveLength(partNames.length + 1);
    const conditions = [
      "Some CPU",
      "v20.20.0",
      "1.2.3, commit 0123456789ab",
      "etcd 3.4.0",
      "2026-11-21 08:45",
    ];
    for (const page of others) for (const text of conditions) expect(page).toContain(text);
  });

  it("show the report of every part once", () => {
    const parts = Object.fromEntries(partNames.map((name) => [name, { report: `Report of ${name}.` }]));
    const text = rendered({ environment, parts }).join("");
    for (const name of partNames) expect(text.split(`Report of ${name}.`)).toHaveLength(2);
  });

  it("take a single part only from the build and machine of the others", () => {
    const stored: Results = JSON.parse(JSON.stringify({ environment, parts: { redis: { report: "kept" } } }));
    expect(startResults(stored, ["space"], { ...environment, date: "2026-11-22" })).toEqual(stored);
    const rejected = { obstacle: expect.stringContaining("run all parts") };
    expect(startResults(undefined, ["space"], environment)).toEqual(rejected);
    for (const change of [{ commit: "ba9876543210" }, { node: "v22.0.0" }, { machine: "another" }])
      expect(startResults(stored, ["space"], { ...environment, ...change })).toEqual(rejected);
  });

  it("take nothing from changed sources, or without a peer", () => {
    for (const commit of [null, "0123456789ab-dirty"])
      expect(startResults(undefined, partNames, { ...environment, commit })).toEqual({
        obstacle: "the build is not that of a commit",
      });
    expect(startResults(undefined, partNames, { ...environment, peers: { etcd: undefined } })).toEqual({
      obstacle: "not installed: etcd",
    });
  });
});

describe("the README's table", () => {
  const part = (title: string) => ({ report: "", headlines: [{ title, unit: "ms", turns: [1] }] }) as const;

  it("has the rows in its own order, and names the parts that it lacks", () => {
    const text = headlinesOf({ environment, parts: { shards: part("second"), service: part("first") } });
    expect(text).toMatch(/\| first .*\n\| second /);
    expect(text).toContain("missing: client, balance, redis, large.");
    expect(text).toContain("Kvorum 1.2.3 under Node v20.20.0, on 2 × Some CPU");
  });

  it("is complete after a whole run", () => {
    const parts = Object.fromEntries(partNames.map((name) => [name, part(name)]));
    expect(rendered({ environment, parts })[0]).not.toContain(pending);
  });
});

describe("the start of a run", () => {
  const machine = (loadAt: (ms: number) => number) => {
    const state = { ms: 0 };
    const pause = (ms: number) => {
      state.ms += ms;
      return Promise.resolve();
    };
    return { state, pause, load: () => loadAt(state.ms), log: () => {} };
  };

  it("waits for the load average to fall", async () => {
    const cooling = machine((ms) => (ms < 60_000 ? 3 : 0.5));
    await untilQuiet(0.5, cooling);
    expect(cooling.state.ms).toBe(60_000);
  });

  it("fails on a machine that stays busy", async () => {
    await expect(
      untilQuiet(
        0.5,
        machine(() => 2),
      ),
    ).rejects.toThrow("the load average is 2.0, above 0.5");
  });
});

describe("a section of a document", () => {
  const document =
    "# Title\n<!-- bench:a -->\nold\n<!-- /bench:a -->\nbetween\n<!-- bench:b --><!-- /bench:b -->\n";

  it("is replaced, and nothing else", () => {
    expect(replaceSection(document, "a", "new\n")).toBe(
      "# Title\n<!-- bench:a -->\n\nnew\n\n<!-- /bench:a -->\nbetween\n<!-- bench:b --><!-- /bench:b -->\n",
    );
  });

  it("can be replaced repeatedly", () => {
    const once = replaceSection(document, "b", "$1 $& new");
    expect(replaceSection(once, "b", "$1 $& new")).toBe(once);
  });

  it.each([
    { name: "without markers", text: "nothing" },
    { name: "with the end first", text: "<!-- /bench:a --> <!-- bench:a -->" },
    { name: "with markers twice", text: `${document}${document}` },
  ])("$name is rejected", ({ text }) => {
    expect(() => replaceSection(text, "a", "new")).toThrow("<!-- bench:a -->");
  });
});
