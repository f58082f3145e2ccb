import { readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { expect, it } from "vitest";
import { filesByProject, projectOf, projects } from "./projects.ts";

const root = new URL("../../", import.meta.url);
const read = (path: string): string => readFileSync(new URL(path, root), "utf8");

it("every test file is in exactly one project", () => {
  const folders: string[] = [...JSON.parse(read("tsconfig.json")).include, "scripts", "web"];
  const files = folders
    .filter((folder) => !folder.endsWith(".ts"))
    .flatMap((folder) =>
      readdirSync(new URL(folder, root), { recursive: true, encoding: "utf8" }).map(
        (path) => `${folder}/${path}`,
      ),
    )
    .filter((path) => /\.(test|spec)\./.test(path));
  const included = [...filesByProject(fileURLToPath(root)).values()].flat();
  expect(files.length).toBeGreaterThan(200);
  expect(included.toSorted()).toEqual(files.toSorted());
});

it("npm test and npm run test:slow run every project once", () => {
  const [stages = ""] = /const testStages = .*?\n\];/s.exec(read("scripts/test.mjs")) ?? [];
  const named = [...stages.matchAll(/vitest\((.*?)\)/g)].flatMap(([, names]) => JSON.parse(`[${names}]`));
  expect(named.toSorted()).toEqual(projects.toSorted());
});

it.each([
  ["a/x.test.ts", "unit"],
  ["a/cluster.test.ts", "unit"],
  ["a/x.cluster.test.ts", "simulated"],
  ["a/x.fuzz.test.ts", "simulated"],
  ["a/x.fuzz.isolated.test.mjs", "isolated"],
  ["node/tests/x.test.ts", "simulated"],
  ["node/tests/x.system.test.ts", "system"],
  ["test/integration/x.test.ts", "integration"],
])("%s belongs to %s", (file, project) => {
  expect(projectOf(file)).toBe(project);
});

it("a file that changes global state has a process of its own", () => {
  const globalChange =
    /\bvi\.(mock|doMock|resetModules|stubEnv|stubGlobal|useFakeTimers|spyOn\((globalThis|process))/;
  const shared = [...filesByProject(fileURLToPath(root))].filter(([project]) => project !== "isolated");
  expect(shared.flatMap(([, files]) => files).filter((file) => globalChange.test(read(file)))).toEqual([]);
});

/** If the titles of a file cite the rule, one of those tests must lack the tag. */
function testsWithoutTag(file: string, rule: string): boolean {
  const citing = new RegExp(`["\`][^"\`\\n]*\\b${rule}\\b[^"\`\\n]*["\`],\\s*(slow|\\{ tags: )?`, "g");
  const titles = [...read(file).matchAll(citing)];
  return titles.length === 0 || titles.some(([, tag]) => tag === undefined);
}

it("each safety rule names a test that npm test runs", () => {
  const quick = new Set([...filesByProject(fileURLToPath(root), "!slow").values()].flat());
  const rules = read("docs/rules.md").split(/^### /m).slice(1);
  const untested = rules.filter((rule) => {
    const [number = ""] = rule.split(":", 1);
    return !rule.split("`").some((name) => quick.has(name) && testsWithoutTag(name, number));
  });
  expect(rules.length).toBeGreaterThan(40);
  expect(untested.map((rule) => rule.split("\n", 1)[0])).toEqual([]);
});

const [whollySlow, partlySlow, notSlow] = [
  "test/integration/hosts.test.ts",
  "test/releases/releases.test.ts",
  "test/integration/bad-input.test.ts",
];

it.each([
  ["slow", [whollySlow, partlySlow]],
  ["!slow", [partlySlow, notSlow]],
])("the filter %s loads only the files that can match it", (filter, expected) => {
  const files = filesByProject(fileURLToPath(root), filter).get("integration");
  expect([whollySlow, partlySlow, notSlow].filter((file) => files?.includes(file))).toEqual(expected);
});
