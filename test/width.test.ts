import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { listFiles } from "./support/files.ts";
import { root } from "./support/launcher/root.ts";

/** The formatter's width. It wraps code, but neither comments nor Markdown. */
const width: number = JSON.parse(readFileSync(join(root, "biome.json"), "utf8")).formatter.lineWidth;
const files = listFiles(root);

function tooWide(file: string, isChecked: (line: string) => boolean): string[] {
  return readFileSync(join(root, file), "utf8")
    .split("\n")
    .flatMap((line, i) => (isChecked(line) && line.length > width ? [`${file}:${i + 1}`] : []));
}

it("comments are no wider than the code", () => {
  const sources = files.filter((file) => /\.(tsx?|mjs)$/.test(file));
  expect(sources.length).toBeGreaterThan(100);
  // The linter reads a suppression from a single line.
  const isComment = (line: string): boolean => /^\s*(\/\/|\/\*|\* )(?! ?biome-ignore)/.test(line);
  expect(sources.flatMap((file) => tooWide(file, isComment))).toEqual([]);
});

it("Markdown prose is no wider than the code", () => {
  const pages = files.filter((file) => file.endsWith(".md"));
  expect(pages.length).toBeGreaterThan(20);
  const tooWideProse = (page: string): string[] => {
    let isVerbatim = false;
    return tooWide(page, (line) => {
      if (/^ *```|^<!-- (Generated|\/?bench:)/.test(line)) isVerbatim = !isVerbatim;
      // Table rows, headings, and a lone code span or link cannot be broken.
      const words = line.replace(/^ *(- |\d+\. )?/, "").replaceAll(/`[^`]*`|\[.*?\]\(.*?\)/g, "span");
      return !isVerbatim && !/^[|#]/.test(words) && words.includes(" ");
    });
  };
  expect(pages.flatMap(tooWideProse)).toEqual([]);
});
