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

const socket = 'import { connect } from "node:net";';
const harness = 'import {\n  start,\n} from "./testing/harness.ts";';

it.each([
  ["a/x.test.ts", 'import { x } from "./x.ts";', "unit"],
  ["a/x.test.ts", 'import type { Socket } from "node:net";', "unit"],
  ["a/x.test.ts", harness, "cluster"],
  ["a/x.fuzz.test.ts", harness, "fuzz"],
  ["a/x.fuzz.test.ts", socket, "system"],
  ["a/x.test.ts", 'import { listen } from "./testing/fixture.ts";', "system"],
  ["a/x.test.ts", ["vi", "stubEnv()"].join("."), "isolated"],
  ["a/x.test.ts", "// test project: cluster", "cluster"],
  ["test/integration/x.test.ts", socket, "integration"],
])("%s with %j belongs to %s", (file, source, project) => {
  const sources: Record<string, string> = {
    [file]: source,
    "a/x.ts": socket,
    "a/testing/fixture.ts": socket,
  };
  expect(projectOf(file, (path) => sources[path] ?? "")).toBe(project);
});

it("an override that names no project is an error", () => {
  expect(() => projectOf("a/x.test.ts", () => "// test project: slow")).toThrow(/unknown test project/);
});

const [whollySlow, partlySlow, notSlow] = [
  "test/integration/hosts.test.ts",
  "test/integration/disks.test.ts",
  "test/releases/releases.test.ts",
];

it.each([
  ["slow", [whollySlow, partlySlow]],
  ["!slow", [partlySlow, notSlow]],
])("the filter %s loads only the files that can match it", (filter, expected) => {
  const files = filesByProject(fileURLToPath(root), filter).get("integration");
  expect([whollySlow, partlySlow, notSlow].filter((file) => files?.includes(file))).toEqual(expected);
});
