import { writeFileSync } from "node:fs";
import { relative } from "node:path";

/**
 * A vitest reporter that records the errors which fail a run without failing a test, because vitest's JSON
 * report leaves them out. It writes a JSON array of one-line descriptions to the file that
 * `--outputFile.outside` names.
 */
// biome-ignore lint/style/noDefaultExport: vitest loads a reporter by its default export
export default class OutsideErrorsReporter {
  #root = "";
  #output = "";

  /** @param {import("vitest/node").Vitest} vitest */
  onInit({ config: { root, outputFile } }) {
    this.#root = root;
    this.#output = (typeof outputFile === "object" && outputFile["outside"]) || "";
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
    for (const file of files) {
      const errors = [file, ...file.children.allSuites()].flatMap((suite) => suite.errors());
      const path = relative(this.#root, file.moduleId);
      lines.push(...errors.map((error) => `import or hook failed in ${path}: ${describe(error)}`));
      if (["queued", "pending"].includes(file.state())) lines.push(`${path} did not run to its end`);
    }
    writeFileSync(this.#output, JSON.stringify(lines));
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
