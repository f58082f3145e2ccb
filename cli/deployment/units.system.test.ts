import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { permanentExitCode } from "../args/flags.ts";
import { resolve } from "../args/setting.ts";
import { commands } from "../commands/catalog.ts";
import { allocatorEnvironment, memoryFlags } from "../machine/memory.ts";
import { archiveServiceUnit, natsUnit, nodeUnit } from "./units.ts";

const host = { host: "2001:db8::1", nodeId: 1, nodes: 1 };
const service = {
  host: "a",
  location: "/mnt/a",
  isS3: false,
  role: "read",
  settings: {},
  keys: "",
} as const;
const units = {
  node: nodeUnit(host),
  host: nodeUnit({ ...host, nodes: 2 }),
  backup: archiveServiceUnit({ ...service, name: "backup" }),
  restore: archiveServiceUnit({ ...service, name: "standby" }),
};

function wordsOf(unit: string, field: string): string[] {
  return [...unit.matchAll(new RegExp(`^${field}=(.*)`, "gm"))].flatMap(([, text]) => text!.split(" "));
}

/** Runs a unit's command in a new folder, with shell scripts in the place of some programs. */
function run(unit: string, field: string, programs: Readonly<Record<string, string>>) {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-unit-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const [name, code] of Object.entries(programs))
    writeFileSync(join(folder, name), `#!/bin/sh\n${code}\n`, { mode: 0o755 });
  const line = wordsOf(unit, field)
    .join(" ")
    .replaceAll("$$", () => "$");
  const env = { PATH: `${folder}:${process.env["PATH"]}` };
  return spawnSync("sh", ["-c", line], { cwd: folder, env, encoding: "utf8" });
}

it.each(Object.entries(units))("the unit of kvorum %s fails only after a permanent error", (name, unit) => {
  const { settings } = commands.find((command) => command.name === name)!;
  const environment = Object.fromEntries(wordsOf(unit, "Environment").map((pair) => pair.split("=")));
  const code = resolve(settings, { flags: new Map(), environment }, []).get(permanentExitCode);
  expect(wordsOf(unit, "ExecStart")[1]).toBe(name);
  expect(wordsOf(unit, "RestartPreventExitStatus")).toEqual(["2", `${code}`]);
  expect(wordsOf(unit, "StartLimitIntervalSec")).toEqual(["0"]);
  expect(wordsOf(unit, "Restart")).toEqual([name === "restore" ? "on-failure" : "always"]);
  for (const field of ["Wants", "After"]) expect(wordsOf(unit, field)).toContain("time-sync.target");
});

it.each([
  ["a bad configuration", 1, 78],
  ["a port in use", 0, 1],
  ["a killed check", 137, 1],
])("after %s, whose check exits with %i, the command of NATS exits with %i", (_, checked, code) => {
  const server = `[ "$3" != -t ] || exit ${checked}; echo "$4"; exit 1`;
  const { status, stdout } = run(natsUnit(host), "ExecStart", { "nats-server": server });
  expect([status, stdout]).toEqual([code, code === 78 ? "" : "[2001:db8::1]:6222\n"]);
  expect(wordsOf(natsUnit(host), "RestartPreventExitStatus")).toEqual(["78"]);
});

it.each([
  [
    "is synchronised at 15 s",
    "[ $(cut) -ge 15 ] && echo NTPSynchronized=yes || echo NTPSynchronized=no",
    10,
    5,
  ],
  ["is never synchronised", "echo NTPSynchronized=no", 110, 10],
  ["is not synchronised, long after the boot", "echo NTPSynchronized=no", 9_000, 0],
  ["has an unknown state", "exit 1", 10, 0],
])("a node waits for a clock that %s", (_, timedatectl, uptime, seconds) => {
  const cut = `touch slept; echo $((${uptime} + $(wc -l <slept)))`;
  const { status, stdout } = run(units.node, "ExecStartPre", {
    timedatectl,
    cut,
    sleep: "echo | tee -a slept",
  });
  expect([status, stdout.length]).toEqual([0, seconds]);
});

function variablesOf(unit: string) {
  return Object.fromEntries(wordsOf(unit, "Environment").map((word) => word.split(/=(.*)/)));
}

const roomyAllocator = allocatorEnvironment(memoryFlags(2 ** 30, 1));

it("a node's unit configures the allocator as a supervisor does", () => {
  expect(variablesOf(units.node)).toMatchObject(roomyAllocator);
});

it.each(Object.keys(roomyAllocator))("a supervisor's unit leaves %s to the supervisor", (name) => {
  expect(variablesOf(units.host)).not.toHaveProperty(name);
});
