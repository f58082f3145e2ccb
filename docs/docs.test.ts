import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, it } from "vitest";
import { anchorOf } from "./generate/markdown.ts";

const root = fileURLToPath(new URL("..", import.meta.url));
const read = (path: string): string => readFileSync(join(root, path), "utf8");
const exists = (path: string): boolean => existsSync(join(root, path));
const captures = (text: string, pattern: RegExp): string[] =>
  [...text.matchAll(pattern)].map((match) => match[1] ?? "");

function listFiles(folder: string): string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = posix.join(folder, entry.name);
    if (/^(\.|node_modules$|dist$)/.test(entry.name) || path === "data") return [];
    return entry.isDirectory() ? listFiles(path) : [path];
  });
}

const proseOf = (page: string): string => read(page).replaceAll(/^ *```.*?^ *```$/gms, "");
const anchorsOf = (page: string): string[] => captures(proseOf(page), /^#+ (.+)$/gm).map(anchorOf);

/** The relative links of a page, with their paths resolved against the repository. */
function linksOf(page: string): { path: string; anchor: string | undefined }[] {
  return captures(proseOf(page).replaceAll(/`[^`\n]*`/g, "code"), /\]\(([^)\s]+)\)/g)
    .filter((target) => !/^[a-z]+:/.test(target))
    .map((target) => {
      const [path = "", anchor] = target.split("#");
      return { path: path === "" ? page : posix.join(page, "..", path), anchor };
    });
}

const files = listFiles("");
const pages = files.filter((file) => file.endsWith(".md"));
const manual = pages.filter((page) => page.startsWith("docs/"));

it("every relative link and anchor in a Markdown file resolves", () => {
  const links = pages.flatMap((page) => linksOf(page).map((link) => ({ page, ...link })));
  expect(links.length).toBeGreaterThan(100);
  const broken = links.filter(
    ({ path, anchor }) => !exists(path) || (anchor !== undefined && !anchorsOf(path).includes(anchor)),
  );
  expect(broken).toEqual([]);
});

it("the README or the ADR index links to every page of the manual", () => {
  const linked = ["README.md", "docs/adr/README.md"].flatMap(linksOf).map(({ path }) => path);
  expect(manual.filter((page) => !linked.includes(page))).toEqual([]);
});

it("every source file that the manual names exists", () => {
  const missing = [...manual, "README.md", "CONTRIBUTING.md"].flatMap((page) =>
    captures(proseOf(page), /`([a-z]+\/[\w./-]+\.(?:ts|mjs|json|txt))`/g)
      .filter((path) => !exists(path))
      .map((path) => `${page}: ${path}`),
  );
  expect(missing).toEqual([]);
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
    .filter((file) => file.startsWith("sim/mutants/"))
    .flatMap((file) => captures(read(file), /^\s*name: "([\w-]+)",$/gm));

  it("are numbered consecutively", () => {
    expect(rules.length).toBeGreaterThan(40);
    expect(rules.map((rule) => rule.split(":")[0])).toEqual(rules.map((_, i) => `R${i + 1}`));
  });

  it("each have an invariant, a reason and tests", () => {
    const form = /^.+\n\n\*\*.+\.\*\*\n[\s\S]*\n\*Reason:\* [\s\S]+\n\*Tests:\* `/;
    expect(rules.filter((rule) => !form.test(rule))).toEqual([]);
  });

  it("name only test files and mutants that exist", () => {
    const named = rules.flatMap((rule) => captures(/^\*Tests:\* .+/m.exec(rule)?.[0] ?? "", /`(.+?)`/g));
    const known = [...files.filter((file) => file.endsWith(".test.ts")), ...mutants];
    expect(named.filter((name) => !known.includes(name))).toEqual([]);
  });
});
