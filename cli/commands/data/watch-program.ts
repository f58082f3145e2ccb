import { type ChildProcess, spawn } from "node:child_process";
import type { Document } from "../../api/documents.ts";
import { json } from "../../args/flags.ts";
import type { Context } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { bytesOf, plainText } from "../../output/values.ts";

/**
 * Runs the user's program once for each watch event, in order and never concurrently. The program gets the
 * value on stdin (with `--json`, the event), and the type, key and revision in its environment. For a
 * transaction, it gets the event on stdin, and its time and id in the environment.
 */
export class WatchProgram {
  readonly #context: Context;
  #child: ChildProcess | undefined;
  #isStopped = false;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Resolves when the program has exited. A failure is reported, but does not stop the watch. */
  async run(event: Document): Promise<void> {
    if (this.#isStopped) return;
    const { passed, io } = this.#context;
    const [program = "", ...args] = passed;
    const child = spawn(program, args, {
      stdio: ["pipe", "inherit", "inherit"],
      env: { ...this.#context.environment, ...variablesOf(event) },
    });
    this.#child = child;
    // The program may exit without reading its input.
    child.stdin.on("error", () => {});
    child.stdin.end(this.#inputOf(event));
    const end = await exitOf(child);
    this.#child = undefined;
    if (end !== "code 0" && !this.#isStopped) io.err(`kvorum: ${program} exited with ${end}\n`);
  }

  /** Terminates a running program, and resolves when it has exited. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    if (this.#child === undefined) return;
    const ended = exitOf(this.#child);
    this.#child.kill("SIGTERM");
    await ended;
  }

  #inputOf(event: Document): Uint8Array | string {
    if (this.#context.values.get(json, false) || event["type"] === "transaction")
      return `${JSON.stringify(event)}\n`;
    return event["value"] === undefined ? "" : bytesOf(event["value"]);
  }
}

function variablesOf({ type, key, revision, time, id = "" }: Document): Readonly<Record<string, string>> {
  if (time !== undefined)
    return { KVORUM_WATCH_TYPE: String(type), KVORUM_WATCH_TIME: String(time), KVORUM_WATCH_ID: String(id) };
  return {
    KVORUM_WATCH_TYPE: String(type),
    KVORUM_WATCH_KEY: plainText(key),
    KVORUM_WATCH_REVISION: String(revision),
  };
}

/**
 * Describes how the child exited.
 * @throws CommandError if it could not be started
 */
function exitOf(child: ChildProcess): Promise<string> {
  return new Promise((resolve, reject) => {
    child.once("error", (error) => reject(new CommandError(exitCodes.failed, error.message)));
    child.once("close", (code, signal) => resolve(signal ?? `code ${code}`));
  });
}
