import { existsSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, it } from "vitest";
import { listFiles } from "../test/support/files.ts";
import { linksOf, withoutCodeBlocks } from "../test/support/markdown.ts";
import { anchorOf } from "./generate/markdown.ts";

const root = fileURLToPath(new URL("..", import.meta.url));
const read = (path: string): string => readFileSync(join(root, path), "utf8");
const exists = (path: string): boolean => existsSync(join(root, path));
const captures = (text: string, pattern: RegExp): string[] =>
  [...text.matchAll(pattern)].map((match) => match[1] ?? "");

const proseOf = (page: string): string => withoutCodeBlocks(read(page));
const anchorsOf = (page: string): string[] => [
  ...captures(proseOf(page), /^#+ (.+)$/gm).map(anchorOf),
  ...captures(proseOf(page), /<a id="(.+?)">/g),
];

const files = listFiles(root);
const pages = files.filter((file) => file.endsWith(".md"));
const manual = pages.filter((page) => page.startsWith("docs/"));
const isModulePage = (page: string): boolean => page.includes("/") && !manual.includes(page);
const sourceFiles = /`(\w[\w./-]*\.(?:tsx?|mjs|md))`/g;
const filesAndFolders = /`(\w[\w./-]*(?:\.(?:tsx?|mjs|md|json|txt|sh|ya?ml)|\/))`/g;

it("every relative link and anchor in a Markdown file resolves", () => {
  const links = pages.flatMap((page) => linksOf(root, page).map((link) => ({ page, ...link })));
  expect(links.length).toBeGreaterThan(100);
  const anchors = new Map(pages.map((page) => [page, anchorsOf(page)]));
  const broken = links.filter(
    ({ path, anchor }) => !exists(path) || (anchor !== undefined && !anchors.get(path)?.includes(anchor)),
  );
  expect(broken).toEqual([]);
});

it("the README links to the index, which with the ADR index links to every page of the manual", () => {
  const index = "docs/README.md";
  const targetsOf = (page: string): string[] => linksOf(root, page).map(({ path }) => path);
  expect(targetsOf("README.md")).toContain(index);
  const linked = [index, ...targetsOf(index), ...targetsOf("docs/adr/README.md")];
  expect(manual.filter((page) => !linked.includes(page))).toEqual([]);
});

describe("every path that a Markdown file names exists", () => {
  const folders = [...new Set(files.map((file) => `${posix.dirname(file)}/`))];
  const modules = new Set(files.filter((file) => file.includes("/")).map((file) => file.split("/")[0]));
  const missing = (find: (page: string) => string[]): string[] =>
    pages.flatMap((page) => find(page).map((path) => `${page}: ${path}`));

  it("from the repository's root, also in commands", () => {
    const pattern = new RegExp(`(?<![\\w./#@~-])((?:${[...modules].join("|")})/[\\w./-]*[\\w/])`, "g");
    const pathsOf = (page: string): string[] => captures(read(page).replaceAll(/\]\(.+?\)/g, ""), pattern);
    // vitest selects files by the start of their names, and a README also names paths within its own folder.
    const isKnown = (page: string, path: string): boolean =>
      exists(path) ||
      exists(posix.join(page, "..", path)) ||
      files.some((file) => file.startsWith(`${path}.`));
    expect(pages.flatMap(pathsOf).length).toBeGreaterThan(300);
    expect(missing((page) => pathsOf(page).filter((path) => !isKnown(page, path)))).toEqual([]);
  });

  it("by the end of its name, which in a module's README means a file of that module or of its tests", () => {
    const isKnown = (page: string, name: string): boolean => {
      const folder = posix.dirname(page);
      const scopes = isModulePage(page) ? [`${folder}/`, `test/${folder}/`] : [""];
      const isNamed = (path: string): boolean =>
        path.endsWith(`/${name}`) && scopes.some((scope) => path.startsWith(scope));
      return exists(name) || files.some(isNamed) || folders.some((path) => path.includes(`/${name}`));
    };
    // The manual also names the files and folders of a running node, so only its source files are checked.
    const namesOf = (page: string): string[] =>
      captures(proseOf(page), isModulePage(page) ? filesAndFolders : sourceFiles).filter(
        (name) => !/^(dist|data)\//.test(name),
      );
    expect(pages.flatMap(namesOf).length).toBeGreaterThan(300);
    expect(missing((page) => namesOf(page).filter((name) => !isKnown(page, name)))).toEqual([]);
  });
});

it("every page that a comment or README names exists", () => {
  const missing = files
    .filter((file) => /\.(ts|mjs|md)$/.test(file))
    .flatMap((file) =>
      captures(read(file), /\b(docs\/[\w/-]+\.md)/g)
        .filter((page) => !exists(page))
        .map((page) => `${file}: ${page}`),
    );
  expect(missing).toEqual([]);
});

describe("the safety rules", () => {
  const rules = read("docs/rules.md").split(/^### /m).slice(1);
  const mutants = files
    .filter((file) => /^sim\/(mutants|focused|convergence)\//.test(file))
    .flatMap((file) => captures(read(file), /^\s*name: "([\w-]+)",$/gm));

  it("have consecutive numbers, each once", () => {
    expect(rules.length).toBeGreaterThan(40);
    const numbers = rules.map((rule) => Number(/^R(\d+):/.exec(rule)?.[1]));
    expect(numbers.sort((a, b) => a - b)).toEqual(rules.map((_, i) => i + 1));
  });

  it("are each in the index, under their section", () => {
    const [head = "", ...sections] = read("docs/rules.md").split(/^## /m);
    const rows = sections.map((section) => {
      const title = section.slice(0, section.indexOf("\n"));
      const numbers = captures(section, /^### R(\d+):/gm)
        .map(Number)
        .sort((a, b) => a - b);
      const starts = numbers.filter((number) => !numbers.includes(number - 1));
      const ends = numbers.filter((number) => !numbers.includes(number + 1));
      const ranges = starts.map((start, i) => (start === ends[i] ? `R${start}` : `R${start}–R${ends[i]}`));
      return `| [${title}](#${anchorOf(title)}) | ${ranges.join(", ")} |`;
    });
    expect(head.match(/^\| \[.*/gm)).toEqual(rows);
  });

  it("each name tests, and only test files, mutants and focused runs that exist", () => {
    const testsOf = (rule: string): string[] =>
      captures(/^\*Tests:\*\s(?:.+\n?)+/m.exec(rule)?.[0] ?? "", /`(.+?)`/g);
    expect(rules.filter((rule) => testsOf(rule).length === 0)).toEqual([]);
    const known = [...files.filter((file) => file.endsWith(".test.ts")), ...mutants];
    const isKnown = (name: string): boolean => known.includes(name.replace("--focus ", ""));
    expect(rules.flatMap(testsOf).filter((name) => !isKnown(name))).toEqual([]);
  });
});
