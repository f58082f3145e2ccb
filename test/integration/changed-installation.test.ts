/** Changes the files under an open store, before its reader and its ingester start their threads. */
import { cpSync, readdirSync, realpathSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { runCommand } from "../support/launcher/command.ts";
import { root } from "../support/launcher/root.ts";
import { testScope } from "../support/launcher/test-scope.ts";

const scope = testScope();

const programOf = (beforeOpen: string, whileOpen: string) => `
  import fs from "node:fs";
  import { promisify } from "node:util";
  import { realClock, silentLogger } from "#runtime";
  import { openRocks } from "./dist/storage/rocks/rocks.js";
  import { currentPlatform, findLibrary, libraryVersion } from "./dist/storage/rocks/rocks-platform.js";
  import { PackedRows } from "./dist/storage/rows/packed-rows.js";

  const installed = findLibrary(currentPlatform());
  const name = "rocksdb-js-" + libraryVersion + "-" + currentPlatform() + ".node";
  const copy = process.cwd() + "/dist/storage/rocks/" + name;
  ${beforeOpen};
  const engine = openRocks("data", { clock: realClock(), logger: silentLogger });
  ${whileOpen};
  const rowOf = (key) => [Buffer.from(key), Buffer.from("row")];
  const page = PackedRows.of({ family: "data", rows: rowOf("ingest") });
  await promisify(engine.ingest.bind(engine))(page, { sync: false });
  const batch = engine.batch();
  batch.put("data", ...rowOf("write"));
  await promisify(engine.write.bind(engine))(batch, { sync: false });
  const reads = ["ingest", "write"].map((key) => ({ family: "data", key }));
  const { thread } = engine.reader.placeCursor();
  const results = await new Promise((resolve) => thread.send({ kind: "read", reads }, resolve));
  console.log("thread: " + results.map(({ rows }) => rows.at(-1)));
  console.log("main: " + reads.map(({ key }) => engine.get("data", Buffer.from(key))));
  await engine.close();`;

/** Runs the program in a copy of the build. RocksDB starts a new log file for each instance. */
async function run(beforeOpen: string, whileOpen: string): Promise<{ output: string; instances: number }> {
  const cwd = realpathSync(scope.folder());
  const filter = (path: string) => !/\.(node|map|ts)$/.test(path);
  for (const path of ["package.json", "dist/storage", "dist/runtime", "dist/proto", "dist/node/config"])
    cpSync(join(root, path), join(cwd, path), { recursive: true, filter });
  symlinkSync(join(root, "node_modules"), join(cwd, "node_modules"));
  writeFileSync(join(cwd, "program.mjs"), programOf(beforeOpen, whileOpen));
  const { code, out, err } = await runCommand(process.execPath, ["program.mjs"], { folder: cwd });
  const logs = readdirSync(join(cwd, "data/rocksdb")).filter((name) => name.startsWith("LOG"));
  return { output: code === 0 ? out : err, instances: logs.length };
}

const addCopy = "fs.copyFileSync(installed, copy)";

it.each([
  ["added", "", addCopy],
  ["deleted", addCopy, "fs.rmSync(copy)"],
  ["replaced", addCopy, `fs.rmSync(copy); ${addCopy}`],
])("R110: threads share the database after a copy of the library is %s", async (_, beforeOpen, whileOpen) => {
  const output = "thread: row,row\nmain: row,row\n";
  expect(await run(beforeOpen, whileOpen)).toEqual({ output, instances: 1 });
});

it("R110: threads start after an upgrade has removed the build's files", async () => {
  const output = "thread: row,row\nmain: row,row\n";
  expect(await run("", 'fs.rmSync("dist", { recursive: true })')).toEqual({ output, instances: 1 });
});

it.each([
  ["the ingesting thread", ""],
  ["a reader thread", "engine.reader.placeCursor(); await new Promise(() => {})"],
])("R110: %s ends the process if the directory was moved", async (thread, start) => {
  const result = await run("", `fs.renameSync("data", "moved"); fs.symlinkSync("moved", "data"); ${start}`);
  expect(result).toEqual({ output: expect.stringMatching(`${thread} failed: .* was moved`), instances: 1 });
});

it("R110: a thread that receives another copy of the library opens nothing", async () => {
  const loadsCopy = `
    const { RocksDatabase: { prototype } } = await import("./dist/storage/rocks/rocks-database.js");
    const { get } = Object.getOwnPropertyDescriptor(prototype, "sharing");
    Object.defineProperty(prototype, "sharing", { get() { return { ...get.call(this), library: copy }; } })`;
  const result = await run(loadsCopy, addCopy);
  expect(result).toEqual({ output: expect.stringContaining(".node is not the library"), instances: 1 });
});

it("a process keeps reporting the build that it has started with", async () => {
  const record = (commit: string) => `fs.writeFileSync("dist/commit.txt", "${commit}")`;
  const report = 'console.log((await import("./dist/node/config/version.js")).buildVersion())';
  const { output } = await run(`${record("old")}; ${report}`, `${record("new")}; ${report}`);
  expect(output.match(/\+\w+/g)).toEqual(["+old", "+old"]);
});
