import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { partNames } from "../settings.ts";
import { obstacleOf, pending, replaceSection, startPage } from "./page.ts";
import { untilQuiet } from "./quiet.ts";

const page = readFileSync(new URL("../../docs/benchmarks.md", import.meta.url), "utf8");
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

describe("the page", () => {
  it("has the figures of every part", () => {
    expect(page).not.toContain(pending);
  });

  it("loses all older figures when a whole run starts, and names that run's conditions", () => {
    const started = startPage(page, partNames, environment);
    expect(started.split(pending)).toHaveLength(partNames.length + 1);
    for (const text of [
      "Some CPU",
      "v20.20.0",
      "1.2.3, commit 0123456789ab",
      "etcd 3.4.0",
      "2026-11-21 08:45",
    ])
      expect(started).toContain(text);
  });

  it("takes a single part only from the build and machine of the others", () => {
    const started = startPage(page, partNames, environment);
    expect(obstacleOf(started, ["space"], { ...environment, date: "2026-11-22" })).toBeUndefined();
    for (const change of [{ commit: "ba9876543210" }, { node: "v22.0.0" }, { machine: "another" }]) {
      expect(obstacleOf(started, ["space"], { ...environment, ...change })).toContain("run all parts");
      expect(obstacleOf(started, partNames, { ...environment, ...change })).toBeUndefined();
    }
  });

  it("takes nothing from changed sources, or without a peer", () => {
    for (const commit of [null, "0123456789ab-dirty"])
      expect(obstacleOf(page, partNames, { ...environment, commit })).toContain("not that of a commit");
    expect(obstacleOf(page, partNames, { ...environment, peers: { etcd: undefined } })).toBe(
      "not installed: etcd",
    );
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
