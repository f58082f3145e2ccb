import type { Lock } from "#client";
import { defaultSeams } from "#client/requests";
import { requestTimeoutMs } from "../../api/caller.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { plainText } from "../../output/values.ts";
import { acquire } from "./acquire.ts";
import { defaultKillAfterMs, killAfter } from "./flags.ts";
import { CommandSession } from "./session.ts";

/** `kvorum lock NAME -- CMD…`. Until the lock is acquired, a signal ends the process as usual. */
export const lock: Run = async (context) => {
  const { args, passed, environment, io } = context;
  const [name = ""] = args;
  if (!passed[0]) throw new UsageError("lock: give the command after --, as in: kvorum lock NAME -- CMD");
  if (process.platform === "win32")
    throw new CommandError(exitCodes.failed, "lock: Windows has no sessions; use WSL");
  const held = await acquire(context, name);
  const variables = { KVORUM_LOCK_KEY: name, KVORUM_LOCK_REVISION: String(held.fence) };
  const session = new CommandSession(io);
  try {
    return await runWhileHeld(context, held, session, { ...environment, ...variables });
  } finally {
    await release(context, held);
    await session.close();
  }
};

/** @returns the exit code, once no process of the session runs */
async function runWhileHeld(
  { values, passed }: Context,
  held: Lock,
  session: CommandSession,
  environment: Context["environment"],
): Promise<number> {
  const { lost } = held;
  if (lost.aborted)
    throw new CommandError(exitCodes.unavailable, `the command did not run: ${lost.reason.message}`);
  let cancelKill = (): void => {};
  const end = (): void => {
    session.signal("SIGTERM");
    // A stopped process handles SIGTERM only after it continues.
    session.signal("SIGCONT");
    session.report(`${plainText(held.key)} is no longer held: ${lost.reason.message}; ending the command`);
    cancelKill = defaultSeams.after(values.get(killAfter, defaultKillAfterMs), () => {
      session.signal("SIGKILL");
      session.report("the command is still running after --kill-after; killing it");
    });
  };
  lost.addEventListener("abort", end);
  try {
    const exitCode = await session.run(passed, environment);
    // The getter reads the clock, and so detects a TTL that ended while this process was paused.
    return held.lost.aborted ? exitCodes.unknown : exitCode;
  } finally {
    lost.removeEventListener("abort", end);
    cancelKill();
  }
}

/** Waits no longer than for any other request. The client would go on for the whole TTL. */
function release({ values, io }: Context, held: Lock): Promise<void> {
  return new Promise((resolve) => {
    const cancel = defaultSeams.after(requestTimeoutMs(values), () => {
      io.err(`kvorum: the release of ${plainText(held.key)} timed out; the lock ends with its TTL\n`);
      resolve();
    });
    void held.release().then(cancel).then(resolve);
  });
}
