// Some dependencies declare Node 22 although they run on Node 20, where the tests use them. npm takes
// `engines` from the lock file, so without that field `npm ci` installs RocksDB on Node 20, and
// `--engine-strict` passes (ADR 21). This file ends with the support for Node 20.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const runOnNode20 = /(^|\/)node_modules\/(@harperfast\/rocksdb-js-[\w-]+|@nats-io\/nuid|cookie)$/;

/**
 * @param {string} text - of package-lock.json
 * @returns {string} the text without the `engines` of those dependencies
 */
export function withoutEngines(text) {
  /** @type {{ packages: Record<string, { engines?: { node?: string } }> }} */
  const lock = JSON.parse(text);
  const entries = Object.entries(lock.packages).filter(
    ([path, { engines }]) => runOnNode20.test(path) && engines?.node?.includes("22"),
  );
  for (const [, entry] of entries) delete entry.engines;
  return entries.length === 0 ? text : `${JSON.stringify(lock, undefined, 2)}\n`;
}

/**
 * Corrects the lock file after npm has rewritten it. The file is then newer than the installed packages, so
 * the set-up installs what npm has skipped.
 * @param {string} root - the repository
 */
export function correctLockFile(root) {
  const path = join(root, "package-lock.json");
  const text = readFileSync(path, "utf8");
  const corrected = withoutEngines(text);
  if (corrected !== text) writeFileSync(path, corrected);
}
