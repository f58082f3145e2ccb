// @module-tag slow
/** Runs the command with which README.md tests all groups together. */
import { readdirSync, readFileSync, statSync, symlinkSync } from "node:fs";
import { delimiter, join } from "node:path";
import { expect, it } from "vitest";
import { runCommand } from "../support/launcher/command.ts";
import { root } from "../support/launcher/root.ts";
import { testScope } from "../support/launcher/test-scope.ts";

const scope = testScope();

/** The files that must be selected, and what the README promises of each. All but the last are slow tests. */
const promised = {
  "four-nodes": /under mixed load while shards are split, transferred, moved/,
  client: /nodes are killed in turn/,
  "missed-split": /passed a split/,
  "leader-killed": /nothing that was acknowledged is lost/,
};

interface Report {
  readonly testResults: readonly {
    readonly name: string;
    readonly assertionResults: readonly { readonly title: string; readonly status: string }[];
  }[];
}

/** The command may build, so it runs in a copy: other tests are running the repository's build. */
async function copyCheckout(): Promise<string> {
  const modifiedMs = (path: string): number => statSync(join(root, path)).mtimeMs;
  // Otherwise the command would reinstall the packages, which the copy shares.
  expect(modifiedMs("node_modules/.package-lock.json"), "run npm run build first").toBeGreaterThanOrEqual(
    modifiedMs("package-lock.json"),
  );
  const copy = scope.folder();
  const names = readdirSync(root).filter((name) => !/^(\..*|data|node_modules)$/.test(name));
  // With the same modification times, the build is current.
  expect(await runCommand("cp", ["-Rp", ...names, copy], { folder: root })).toMatchObject({ code: 0 });
  symlinkSync(join(root, "node_modules"), join(copy, "node_modules"));
  return copy;
}

it("the README's command selects splits, moves and killed nodes, and runs a slow test of them", async () => {
  const [command] = /^npm run test:integration\b[^#\n]*/m.exec(
    readFileSync(join(root, "README.md"), "utf8"),
  )!;
  const folder = await copyCheckout();
  const files = Object.keys(promised).map((name) => `test/integration/${name}.test.ts`);
  // The report lists every test of these files, although only one runs.
  const filter = `${files.join(" ")} -t "${promised["missed-split"].source}" --maxWorkers 1`;
  const script = `${command} -- ${filter} --reporter json --outputFile report.json`;
  // The set-up may have put nats-server there.
  const environment = { PATH: `${process.env["PATH"]}${delimiter}${join(root, ".cache/bin")}` };
  const { code, out, err } = await runCommand("sh", ["-c", script], { folder, environment });
  expect(code, `${out}${err}`).toBe(0);

  const { testResults }: Report = JSON.parse(readFileSync(join(folder, "report.json"), "utf8"));
  for (const [name, title] of Object.entries(promised)) {
    const file = testResults.find((result) => result.name.endsWith(`/${name}.test.ts`));
    const test = file?.assertionResults.find((result) => title.test(result.title));
    expect(test?.status, name).toBe(name === "missed-split" ? "passed" : "skipped");
  }
}, 600_000);
