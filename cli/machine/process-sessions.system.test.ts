import { spawn } from "node:child_process";
import { once } from "node:events";
import { expect, it, onTestFinished } from "vitest";
import { isSessionRunning } from "./process-sessions.ts";

it.runIf(process.platform === "linux")("a session whose only member is a zombie does not run", async () => {
  // `setsid` gives the child a session of its own, and `cat` never reaps it.
  const parent = spawn("sh", ["-c", "setsid sh -c 'echo $$; exec sleep 600' & exec cat"]);
  onTestFinished(() => void parent.stdin.end());
  const group = Number(String(await once(parent.stdout, "data")));
  const wasRunning = isSessionRunning(group);
  process.kill(group, "SIGKILL");
  expect(wasRunning).toBe(true);
  await expect.poll(() => isSessionRunning(group), { timeout: 30_000 }).toBe(false);
  expect(process.kill(-group, 0)).toBe(true);
});
