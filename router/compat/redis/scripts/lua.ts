/** Runs scripts in the Lua 5.1 of Redis, which the library has compiled to WebAssembly (ADR 117). @module */
import type { LoadOptions, LuaEngine, LuaWasmModule, ReplyValue } from "lua-redis-wasm";
import { latin1Of } from "#proto";
import { invariant } from "#runtime";
import { redisVersion } from "../client-commands.ts";
import { bytesOfText, compileErrorPrefix, type PlainReply, type Step, scriptLimits } from "./batch.ts";
import { decodeReply, driver, reportCommand } from "./driver.ts";

export type LoadLua = (options: LoadOptions) => Promise<LuaWasmModule>;
export type ScriptStep = Exclude<Step, { kind: "command" }>;

/** The message names the limit that a run has exceeded. */
export type Outcome = { readonly reply: PlainReply } | { readonly limit: string };

export interface Host {
  /** Executes the arguments of a `redis.call`. */
  call(args: readonly Buffer[]): PlainReply;
  /**
   * Receives the outcome of a step. The reply of `compile` is the script's hash.
   * @param mayContinue - whether the result may be a step
   * @returns the next step, if it runs the same script
   */
  finish(outcome: Outcome, mayContinue: boolean): ScriptStep | undefined;
}

/** A fresh engine uses less memory than this. */
const freshBytesMax = 1024 * 1024;

const driverBytes = Buffer.from(driver);

const options: LoadOptions = {
  // Later profiles add `os`.
  profile: "redis-7.2",
  // A script can catch the error of the instruction limit, and a pattern is one instruction. Time limits
  // both.
  limits: { maxFuel: 2 ** 32 - 1 },
  redisProps: {
    REDIS_VERSION: { value: redisVersion },
    REDIS_VERSION_NUM: { value: redisVersion.split(".").reduce((sum, part) => 256 * sum + Number(part), 0) },
    REPL_NONE: { value: 0 },
    REPL_AOF: { value: 1 },
    REPL_REPLICA: { value: 2 },
    REPL_SLAVE: { value: 2 },
    REPL_ALL: { value: 3 },
    replicate_commands: { returns: true },
    set_repl: { returns: null },
  },
};

const outOfMemory = `the script needs more than ${scriptLimits.memoryBytesMax / 2 ** 20} MiB of memory, or too deep a stack`;
const noResp3 = "scripts support neither redis.setresp(3) nor the replies double, map and set";

/**
 * One Lua state. Its memory is restored after each script, so that no script sees what another has left, such
 * as the settings of `cjson` (R128).
 */
export class Lua {
  readonly #engine: LuaEngine;
  readonly #memory: Uint8Array;
  readonly #fresh: Uint8Array;
  /** The step that has not finished. */
  #running: { readonly step: ScriptStep; readonly host: Host } | undefined;
  #wantsResp3 = false;
  #isBroken = false;

  static async start(load: LoadLua): Promise<Lua> {
    return new Lua(await load(options));
  }

  private constructor(module: LuaWasmModule) {
    const call = (args: Buffer[]): ReplyValue => toLua(this.#call(args));
    const onSetResp = (version: number): void => {
      this.#wantsResp3 ||= version === 3;
    };
    this.#engine = module.create({ redisCall: call, redisPcall: call, log: () => {}, onSetResp });
    // The library has no public way to reset its state. Its version is pinned.
    this.#memory = (this.#engine as unknown as { exports: { HEAPU8: Uint8Array } }).exports.HEAPU8;
    invariant(this.#memory.length === scriptLimits.memoryBytesMax, "the engine's memory cannot grow");
    const usedBytes = this.#memory.subarray(0, 2 * freshBytesMax).findLastIndex((byte) => byte !== 0) + 1;
    invariant(usedBytes < freshBytesMax, "the copy covers the whole state");
    this.#fresh = this.#memory.slice(0, usedBytes);
  }

  /** A run was interrupted. The stack pointer is not part of the memory, so this state must be replaced. */
  get isBroken(): boolean {
    return this.#isBroken;
  }

  /** Runs `step`, and the steps with which the host continues. Each one finishes once. */
  run(step: ScriptStep, seed: number, host: Host): void {
    invariant(!this.#isBroken, "a broken state runs no script");
    this.#running = { step, host };
    // The end of the time limit runs no `catch` and no `finally`.
    this.#isBroken = true;
    let limit = outOfMemory;
    try {
      limit = limitOf(this.#engine.evalWithArgs(driverBytes, [], [bytesOfText(step.source), `${seed}`]));
      this.#memory.set(this.#fresh);
      this.#isBroken = false;
    } catch {
      // The engine aborts when its memory is full.
    }
    this.#finish({ limit }, false);
  }

  #call(args: readonly Buffer[]): PlainReply {
    if (this.#running === undefined) return null;
    const { step, host } = this.#running;
    const [name, kind, text = Buffer.alloc(0)] = args;
    if (name?.length !== reportCommand.length || latin1Of(name) !== reportCommand) return host.call(args);
    if (String(kind) === "compiled" && step.kind === "script") return [step.keys, step.args];
    const outcome = this.#wantsResp3 ? { limit: noResp3 } : outcomeOf(String(kind), text, step.sha);
    const next = this.#finish(outcome, "reply" in outcome && String(kind) !== "syntax");
    return next?.kind === "script" ? [next.keys, next.args] : null;
  }

  #finish(outcome: Outcome, mayContinue: boolean): ScriptStep | undefined {
    const host = this.#running?.host;
    this.#running = undefined;
    this.#wantsResp3 = false;
    const step = host?.finish(outcome, mayContinue);
    if (host !== undefined && step !== undefined) this.#running = { step, host };
    return step;
  }
}

/** Interprets a report of the driver. */
function outcomeOf(kind: string, text: Buffer, sha: string): Outcome {
  if (kind === "compiled") return { reply: sha };
  if (kind === "syntax") return { reply: { error: `${compileErrorPrefix}${text}` } };
  if (kind === "error" && String(text) === "not enough memory") return { limit: outOfMemory };
  if (kind === "error") return { reply: { error: errorOf(String(text.subarray(0, 4096)), sha) } };
  if (text.length > scriptLimits.replyBytesMax)
    return { limit: `the script's reply exceeds ${scriptLimits.replyBytesMax} bytes` };
  const reply = decodeReply(latin1Of(text));
  return reply === undefined ? { limit: "the script has called a reserved command" } : { reply };
}

/** Explains why the driver has ended before it reported a run. */
function limitOf(result: ReplyValue): string {
  const text = result !== null && typeof result === "object" && "err" in result ? String(result.err) : "";
  if (text.includes("__limit__:resp3")) return noResp3;
  return text.includes("__limit__:depth")
    ? `the script's reply has more than ${scriptLimits.replyDepthMax} levels`
    : outOfMemory;
}

/** Words the error that has ended a script as Redis does. */
function errorOf(message: string, sha: string): string {
  const text = message
    .replace(/__RLUA_E__:global-read:(.*)/, "Script attempted to access nonexistent global variable '$1'")
    .replace(
      "__RLUA_E__:command-arg-type",
      "ERR Lua redis lib command arguments must be strings or integers",
    );
  const line = /^user_script:(\d+):/.exec(text)?.[1];
  const where = line === undefined ? "" : `, on @user_script:${line}.`;
  return `${/^[A-Z]+ /.test(text) ? "" : "ERR "}${text} script: ${sha}${where}`;
}

function toLua(reply: PlainReply): ReplyValue {
  if (typeof reply === "string") return bytesOfText(reply);
  if (reply === null || typeof reply !== "object") return reply;
  if ("status" in reply) return { ok: bytesOfText(reply.status) };
  return "error" in reply ? { err: Buffer.from(reply.error) } : reply.map(toLua);
}
