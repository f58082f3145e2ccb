import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { isAlive } from "../support/launcher/processes.ts";
import { testScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";
import { runContained } from "./processes.ts";

const scope = testScope();
const isLinux = process.platform === "linux";

/** Starts a detached process, as the launcher does, and prints its id and the temporary folder. */
const server = `setsid sh -c 'echo $$ $TMPDIR; touch $TMPDIR/up; exec sleep 600' & until [ -e $TMPDIR/up ]; do :; done`;

function start(argv: readonly string[], limitMs = 60_000) {
  const log = join(scope.folder(), "part.log");
  const stop = new AbortController();
  const options = { environment: process.env, interruption: stop.signal, graceMs: 1 };
  const outcome = runContained({ argv, limitMs, log }, options);
  const untilStarted = () =>
    until("the server runs", () => /^(\d+) (.+)$/m.exec(readFileSync(log, "utf8")) ?? false);
  return { outcome, stop, untilStarted };
}

it("returns the exit code and both outputs of a command", async () => {
  const { outcome } = start(["sh", "-c", "echo out; echo err >&2; exit 7"]);
  expect(await outcome).toEqual({ end: "exited", code: 7, output: "out\nerr\n" });
  expect(await start(["sh", "-c", "kill -9 $$"]).outcome).toMatchObject({ code: 137 });
  expect(await start(["./no-such-program"]).outcome).toMatchObject({ code: 127 });
});

it("stops a command at its limit", async () => {
  expect(await start(["sleep", "600"], 1).outcome).toEqual({ end: "timed-out" });
});

it.runIf(isLinux)("kills the servers that a command leaves behind, and deletes its folder", async () => {
  const { outcome, untilStarted } = start(["sh", "-c", server]);
  expect(await outcome).toMatchObject({ code: 0 });
  const [, pid, folder = ""] = await untilStarted();
  expect([isAlive(Number(pid)), existsSync(folder)]).toEqual([false, false]);
});

it.runIf(isLinux)(
  "after an interruption, kills a command that ignores SIGTERM, with its servers",
  async () => {
    const { outcome, stop, untilStarted } = start(["sh", "-c", `trap '' TERM; ${server}; sleep 600`]);
    const [, pid] = await untilStarted();
    expect(isAlive(Number(pid))).toBe(true);
    stop.abort();
    expect(await outcome).toEqual({ end: "interrupted" });
    expect(isAlive(Number(pid))).toBe(false);
  },
);
