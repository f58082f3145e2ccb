import { writeFileSync } from "node:fs";
import { relative } from "node:path";

/**
 * A vitest reporter for what vitest's JSON report leaves out: the errors that fail a run without failing a
 * test, the reasons of skipped tests, and the CPU time of each file. It writes them as JSON to the file that
 * `--outputFile.files` names.
 */
// biome-ignore lint/style/noDefaultExport: vitest loads a reporter by its default export
export default class FilesReporter {
  #root = "";
  #output = "";

  /** @param {import("vitest/node").Vitest} vitest */
  onInit({ config: { root, outputFile } }) {
    this.#root = root;
    this.#output = (typeof outputFile === "object" && outputFile["files"]) || "";
  }

  /**
   * @param {ReadonlyArray<import("vitest/node").TestModule>} files
   * @param {ReadonlyArray<import("vitest").SerializedError>} unhandled
   */
  onTestRunEnd(files, unhandled) {
    const lines = unhandled.map((error) => {
      const { type = "Error", VITEST_TEST_PATH: path, VITEST_TEST_NAME: test } = error;
      const file = typeof path === "string" ? ` in ${relative(this.#root, path)}` : "";
      return `${type}${file}${test === undefined ? "" : ` (last test: ${test})`}: ${describe(error)}`;
    });
    /** @type {import("./report.mjs").Cost[]} */
    const costs = [];
    const skips = [];
    for (const file of files) {
      const errors = [file, ...file.children.allSuites()].flatMap((suite) => suite.errors());
      const path = relative(this.#root, file.moduleId);
      lines.push(...errors.map((error) => `import or hook failed in ${path}: ${describe(error)}`));
      if (["queued", "pending"].includes(file.state())) lines.push(`${path} did not run to its end`);
      costs.push({ path, cpuMs: Number(Reflect.get(file.meta(), "cpuMs") ?? 0) });
      for (const test of file.children.allTests("skipped")) {
        const result = test.result();
        if (result.state === "skipped" && result.note) skips.push(`${path}: ${test.name}: ${result.note}`);
      }
    }
    writeFileSync(this.#output, JSON.stringify({ errors: lines, costs, skips }));
  }
}

/**
 * @param {import("vitest").SerializedError} error
 * @returns {string} the first line of its message, and of each cause
 */
function describe({ message, cause }) {
  const [line = ""] = String(message).split("\n");
  return typeof cause === "object" && cause !== null ? `${line} (${describe(cause)})` : line;
}
