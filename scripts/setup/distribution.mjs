// Turns the compiler's output into what the two packages ship (docs/internals/build.md). The build runs this
// file as a program in the repository, because vite is not installed yet when the set-up loads its modules.
import {
  chmodSync,
  copyFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { dirname } from "node:path";
import { bundleServer, bundleTesting, luaThread, threadModule } from "./bundle.mjs";
import { commitFile } from "./commit.mjs";
import {
  clientPackage,
  dashboardFolder,
  luaFolder,
  luaLicences,
  luaPackage,
  rocksLicences,
  sbomFile,
} from "./layout.mjs";
import { reachedFrom, withoutAliases } from "./modules.mjs";

/** Programs that the command starts by path, so that no import leads to them. */
const programs = ["dist/bench/demo/main.js", "dist/bench/load/once.js", "dist/cli/commands/lock/starter.js"];

/** Users' service units name this path, so it must not move. */
const launcher = "dist/node/main.js";

/** What the compiler does not copy: the scripts that `kvorum init` writes, and licences. */
const copied = ["cli/deployment/scripts/deploy.sh", "cli/deployment/scripts/install.sh", rocksLicences];

/**
 * @typedef {object} Manifest
 * @property {Record<string, { types: string, default: string, node?: string }>} exports
 * @property {object} imports
 * @property {Record<string, string>} browser - the files that bundlers for browsers replace
 */

/** @type {Manifest} */
const manifest = JSON.parse(read("package.json"));
/** @type {Manifest} */
const clientManifest = JSON.parse(read(`${clientPackage}/package.json`));

write(launcher, '#!/usr/bin/env node\nimport "../cli/main.js";\n');
chmodSync(launcher, 0o755);
for (const file of copied) write(`dist/${file}`, read(file));
write("dist/storage/rocks/thread-script.js", await threadModule("dist/storage/rocks/thread-main.js"));

const modules = reachedFrom([...entriesOf(manifest), launcher, ...programs]);
const bundles = [await bundleServer(), await bundleTesting(), ...(await assembleLua())];
shareRunContext();
const commonJs = assembleClient();
const testingTypes = reachedFrom(["dist/sim/kit/mod.d.ts"], (file) => !file.startsWith("dist/sim/"));
for (const file of testingTypes) commonJs.push(completeCommonJs(file));
const assets = [commitFile, sbomFile, ...copied.map((file) => `dist/${file}`)];
ignoreOthers("dist", new Set([...modules, ...bundles, ...commonJs, ...assets]));

/**
 * @param {Manifest} manifest
 * @returns {string[]} the ES modules and declarations that a user's import can lead to
 */
function entriesOf({ exports, browser }) {
  const forBrowsers = Object.values(browser).filter((file) => file.startsWith("./dist/"));
  const exported = Object.values(exports).flatMap(({ types, default: code, node = code }) => [
    types,
    code,
    node,
  ]);
  return [...exported, ...forBrowsers];
}

/** @returns {Promise<string[]>} the files of the thread that runs Redis scripts */
async function assembleLua() {
  const thread = `${luaFolder}/thread-2.cjs`;
  write(thread, await luaThread());
  const source = `node_modules/${luaPackage}`;
  const sections = [
    `## ${luaPackage}\n\n${read(`${source}/LICENSE`)}`,
    // The package omits this notice.
    `## lua\n\n${read("scripts/setup/lua-licence.txt")}`,
    `## The libraries of lua\n\n${read(`${source}/THIRD_PARTY_NOTICES.md`)}`,
  ];
  write(luaLicences, `# Licences\n\n${sections.join("\n")}`);
  const engine = `${luaFolder}/redis_lua.wasm`;
  copyFileSync(`${source}/dist/redis_lua.wasm`, engine);
  return [thread, luaLicences, engine];
}

/** Lets a transaction of one module form recognise a write through a client of the other (ADR 133). */
function shareRunContext() {
  const [entry, context] = ["dist/client/node.js", "transactions/run-context.js"];
  write(entry, read(entry).replace(`"./${context}"`, `"../cjs/client/${context}"`));
}

/**
 * Completes the CommonJS form of the client and the adapters, and copies both forms into `kvorum-client`.
 * @returns {string[]} the files of the CommonJS form
 */
function assembleClient() {
  // The fields `browser` and `imports` apply only in the manifest that is nearest to a file.
  const { browser, imports } = clientManifest;
  const nearest = JSON.stringify({ type: "commonjs", browser, imports });
  write("dist/cjs/package.json", `${nearest.replaceAll("./dist/", "./")}\n`);
  const files = ["dist/cjs/package.json"];
  rmSync(`${clientPackage}/dist`, { recursive: true, force: true });
  for (const file of reachedFrom(entriesOf(clientManifest), (path) => path.startsWith("dist/cjs/"))) {
    if (file.endsWith(".d.ts")) write(file, structural(read(file)));
    write(`${clientPackage}/${file}`, withoutAliases(file, read(file)));
    files.push(completeCommonJs(file));
  }
  for (const file of [...files, "LICENSE"]) write(`${clientPackage}/${file}`, read(file));
  return files;
}

/**
 * Writes the counterpart of a file in dist/cjs/, where the compiler has put code but no declarations.
 * @param {string} file
 * @returns {string} its path
 */
function completeCommonJs(file) {
  const counterpart = file.replace("dist/", "dist/cjs/");
  write(counterpart, withoutAliases(file, read(file.endsWith(".d.ts") ? file : counterpart)));
  return counterpart;
}

/**
 * `#private` makes a class nominal. Without it, a client from one module form or package fits the types of
 * the other.
 * @param {string} types
 */
function structural(types) {
  return types.replace(/^ *#private;\n/gm, "");
}

/**
 * Writes an `.npmignore` into the folder and those below it. npm matches each rule against each file in the
 * rule's scope, so a single file for all folders would make packing take seconds.
 * @param {string} folder
 * @param {ReadonlySet<string>} shipped
 */
function ignoreOthers(folder, shipped) {
  const rules = [".*"];
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const path = `${folder}/${entry.name}`;
    if (path === dashboardFolder || entry.name.startsWith(".")) continue;
    if (entry.isDirectory()) ignoreOthers(path, shipped);
    // rocksdb.mjs copies the native libraries into the build, before or after this runs.
    else if (!shipped.has(path) && !path.endsWith(".node")) rules.push(`/${entry.name}`);
  }
  write(`${folder}/.npmignore`, `${rules.join("\n")}\n`);
}

/** @param {string} file */
function read(file) {
  return readFileSync(file, "utf8");
}

/**
 * @param {string} file
 * @param {string} content
 */
function write(file, content) {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, content);
}
