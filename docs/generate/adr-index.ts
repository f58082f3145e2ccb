/** The index of the ADRs, with the titles from their headings. @module */
import { readdirSync, readFileSync } from "node:fs";
import { page } from "./markdown.ts";

const folder = new URL("../adr/", import.meta.url);

/** The ADRs on which most others build, in the order in which to read them. */
const firstReads = [5, 15, 26, 7, 9, 28, 45, 30, 10, 126];

/** Each ADR is under exactly one heading, that of the module which it concerns most. */
const numbersByHeading: Readonly<Record<string, readonly number[]>> = {
  "Storage (`storage`)": [5, 18, 33, 34, 36, 83, 84, 86, 104, 106, 144],
  "Replication (`raft`)": [2, 12, 15, 16, 27, 62, 65, 85, 89, 115, 145],
  "Messages between nodes (`transport`)": [14, 94],
  "Writes, transactions and reads (`shard`)": [7, 9, 19, 25, 28, 30, 40, 45, 67, 103],
  "Key history and change logs (`shard`)": [10, 46, 47, 110, 129],
  "Placement (`placement`)": [3, 26, 35, 53, 54, 66, 92, 93, 95, 96, 97, 108, 111, 116, 127, 141, 142],
  "Routing and the HTTP API (`router`)": [6, 11, 29, 31, 48, 49, 55, 56, 58, 59, 60, 68, 100, 135, 138, 140],
  "Redis and Consul (`router/compat`)": [22, 44, 117, 120, 124, 136],
  "The life of a node and a cluster (`node`)": [13, 17, 32, 43, 61, 69, 71, 91, 101, 126, 130],
  "The client (`client`)": [24, 38, 39, 42, 63, 64, 72, 78, 79, 81, 88, 112, 113, 132, 133, 139],
  "Backups and standbys (`backup`)": [50, 51, 52, 75, 76, 77, 87, 102, 137],
  "The command and the dashboard (`cli`, `web`)": [20, 37, 82],
  "Packages and deployment (`scripts`, `deploy`)": [21, 57, 107],
};

export function adrIndexPage(): string {
  const files = readdirSync(folder).filter((name) => /^\d+-.*\.md$/.test(name));
  const links = new Map(files.map(linkOf));
  const listed = Object.values(numbersByHeading).flat();
  for (const number of links.keys()) {
    const count = listed.filter((other) => other === number).length;
    if (count !== 1) throw new Error(`list ADR ${number} once in numbersByHeading, not ${count} times`);
  }
  const itemOf = (number: number): string => {
    const link = links.get(number);
    if (link === undefined) throw new Error(`the index lists ADR ${number}, which has no file`);
    return `- ${link}`;
  };
  const sections = Object.entries({ "Read these ten first": firstReads, ...numbersByHeading });
  return page("Architecture decision records", [
    "An ADR records one major decision on one page: its status, context, the decision, the alternatives rejected, and what would reverse it. When a decision changes, its ADR is rewritten or deleted, and a number is never reused. Invariants and their tests belong in the [safety rules](../rules.md), which the ADRs cite by number (R14), steps and constants in the code, and figures in the [benchmarks](../benchmarks.md). The [glossary](../internals/glossary.md) defines the terms.",
    ...sections.flatMap(([heading, numbers]) => [`## ${heading}`, numbers.map(itemOf).join("\n")]),
  ]);
}

function linkOf(file: string): readonly [number, string] {
  const [, number, title] = /^# (\d+)\. (.*)/.exec(readFileSync(new URL(file, folder), "utf8")) ?? [];
  if (number === undefined) throw new Error(`${file} must start with "# NUMBER. TITLE"`);
  return [Number(number), `[${number}. ${title}](${file})`];
}
