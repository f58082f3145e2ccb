import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { commitFile, commitOf } from "./commit.mjs";
import { clientPackage, compilerScript, dashboardFolder, rocksLicences, sbomFile } from "./layout.mjs";
import { planBuild } from "./plan.mjs";
import { sbomOf } from "./sbom.mjs";

/** Stored with the output that it describes, so that removing dist/ removes both. */
const stampName = "dist/.sources.json";

/** Everything as ES modules, then the client and the adapters as CommonJS. `npm test` checks the types. */
const projects = ["tsconfig.build.json", "tsconfig.cjs.json"];

/**
 * Builds to dist/ what changed since the last build.
 * @param {string} root - the repository
 * @returns {boolean} false when the compiler or the bundler found errors, which it has printed
 */
export function build(root) {
  const commit = commitOf(root, process.env["KVORUM_BUILD_COMMIT"]);
  if (!compileSources(root) || !bundleDashboard(root)) return false;
  // The commit can change although no source does.
  update(join(root, commitFile), commit);
  update(join(root, sbomFile), sbomOf(root));
  return true;
}

/**
 * Writes a file. An unchanged one is left for the nodes that read it.
 * @param {string} path
 * @param {string} text
 */
function update(path, text) {
  if (!existsSync(path) || readFileSync(path, "utf8") !== text) writeFileSync(path, text);
}

/** @param {string} root */
function bundleDashboard(root) {
  /** @type {Record<string, string>} */
  const sources = {};
  note(root, "package-lock.json", sources);
  note(root, "proto/findings.ts", sources);
  for (const folder of ["web", "client"]) walk(root, folder, sources, /\.(tsx?|css|html|svg|json)$/);
  const stamp = join(root, dashboardFolder, ".sources.json");
  if (!planBuild(readStamp(stamp), sources).compile) return true;
  // The page must be the same under every NODE_ENV, such as that of a test runner.
  const env = { ...process.env, NODE_ENV: "production" };
  if (!runNode(root, ["node_modules/vite/bin/vite.js", "build", "web"], env)) return false;
  writeFileSync(stamp, JSON.stringify(sources));
  return true;
}

/** @param {string} root */
function compileSources(root) {
  const sources = listSources(root);
  const stamp = join(root, stampName);
  const { compile, stale } = planBuild(readStamp(stamp), sources);
  if (!compile && existsSync(join(root, clientPackage, "dist"))) return true;
  process.stderr.write("building\n");
  for (const output of stale) rmSync(join(root, output), { force: true });
  // The compiler writes its output even when it finds errors, and that output matches no known state of the
  // sources.
  rmSync(stamp, { force: true });
  const steps = [
    ...projects.map((project) => [compilerScript, "-p", project]),
    ["scripts/setup/distribution.mjs"],
  ];
  if (!steps.every((args) => runNode(root, args))) return false;
  writeFileSync(stamp, JSON.stringify(sources));
  return true;
}

/**
 * Runs a script with Node, because Windows cannot spawn the files of `node_modules/.bin`. All output goes to
 * stderr, because `npm pack` prints the name of the tarball to stdout.
 * @param {string} root
 * @param {string[]} args
 * @returns {boolean} whether it succeeded
 */
function runNode(root, args, env = process.env) {
  const result = spawnSync(process.execPath, args, { cwd: root, env, stdio: ["ignore", 2, 2] });
  if (result.error !== undefined) throw result.error;
  return result.status === 0;
}

/**
 * @param {string} stamp
 * @returns {Record<string, string> | undefined}
 */
function readStamp(stamp) {
  try {
    return JSON.parse(readFileSync(stamp, "utf8"));
  } catch {
    return undefined;
  }
}

/**
 * @param {string} root
 * @returns {Record<string, string>} a fingerprint of every input, by path
 */
function listSources(root) {
  const config = JSON.parse(readFileSync(join(root, "tsconfig.build.json"), "utf8"));
  /** @type {Record<string, string>} */
  const sources = {};
  for (const path of ["package-lock.json", "tsconfig.json", ...projects, rocksLicences])
    note(root, path, sources);
  // A pack rewrites a manifest and restores it, which must not cause a build.
  for (const path of ["package.json", `${clientPackage}/package.json`]) {
    const text = readFileSync(join(root, path));
    sources[path] = createHash("sha256").update(text).digest("hex");
  }
  for (const name of ["bundle.mjs", "distribution.mjs", "layout.mjs", "modules.mjs"])
    note(root, `scripts/setup/${name}`, sources);
  for (const pattern of config.include) {
    const folder = pattern.replace(/\/\*.*$/, "");
    if (existsSync(join(root, folder))) walk(root, folder, sources, /\.(ts|sh)$/);
  }
  return sources;
}

/**
 * @param {string} root
 * @param {string} folder
 * @param {Record<string, string>} sources
 * @param {RegExp} names - matches the files that are inputs
 */
function walk(root, folder, sources, names) {
  for (const entry of readdirSync(join(root, folder), { withFileTypes: true })) {
    const path = `${folder}/${entry.name}`;
    if (entry.isDirectory()) walk(root, path, sources, names);
    else if (names.test(path) && !path.endsWith(".test.ts")) note(root, path, sources);
  }
}

/**
 * @param {string} root
 * @param {string} path
 * @param {Record<string, string>} sources
 */
function note(root, path, sources) {
  const { size, mtimeMs } = statSync(join(root, path));
  sources[path] = `${size} ${mtimeMs}`;
}
