/** Runs scripts in the Lua 5.1 of Redis, which the library has compiled to WebAssembly (ADR 117). @module */
import { compileErrorPrefix, type PlainReply, type Step } from "./batch.ts";
import { Abort } from "./engine/abort.ts";
import { beforeNul } from "./engine/c-values.ts";
import { widenCodecs } from "./engine/codecs.ts";
import { driver } from "./engine/driver.ts";
import { type Frame, Library } from "./engine/frame.ts";
import { widenIntegers } from "./engine/integers.ts";
import { Machine } from "./engine/machine.ts";
import { RandomNumbers } from "./engine/random.ts";
import { defineRedisTable, redisProperties } from "./engine/redis-table.ts";
import { errorOf, pushReply, ReplyReader } from "./engine/replies.ts";
import { widenStruct } from "./engine/struct.ts";

export type ScriptStep = Exclude<Step, { kind: "command" }>;

/** The message names the limit that a run has exceeded. */
export type Outcome = { readonly reply: PlainReply } | { readonly limit: string };

export interface Host {
  /** Executes the arguments of a `redis.call`. */
  call(args: readonly Buffer[]): PlainReply;
  /** The seed of `math.random`, which differs for each run. */
  nextSeed(): string;
  /**
   * Receives the outcome of a step. The reply of `compile` is the script's hash.
   * @param mayContinue - whether the result may be a step
   * @returns the next step, if it runs the same script
   */
  finish(outcome: Outcome, mayContinue: boolean): ScriptStep | undefined;
}

/** The step that has not finished. */
interface Run {
  readonly step: ScriptStep;
  readonly host: Host;
  readonly phase: "starting" | "compiling" | "running";
}

/** Of the message of a script's error. */
const errorBytesMax = 4096;

/**
 * One Lua state. Its memory is restored before each other script, so that none sees what another has left,
 * such as the settings of `cjson` (R128).
 */
export class Lua {
  readonly #machine: Machine;
  readonly #random: RandomNumbers;
  #run: Run | undefined;
  /** The address of the driver's function `errOf`. */
  #errOf = 0;

  /**
   * @param code - the library's `redis_lua.wasm`
   * @param stackBytes - the size of the C stack, if not the usual one
   */
  constructor(code: Uint8Array, stackBytes?: number) {
    this.#machine = new Machine(code, redisProperties, driver, stackBytes);
    const library = new Library(this.#machine);
    // A later replacement wraps an earlier one, so these receive offsets that fit.
    widenCodecs(library);
    widenStruct(library);
    widenIntegers(library);
    this.#random = new RandomNumbers(library);
    defineRedisTable(library, (args) => this.#run?.host.call(args) ?? null);
    library.replace("pcall", (frame, original) => this.#protectedCall(frame, original));
    library.replace("redis.log", (frame, log) => (this.#isDriver(frame) ? this.#serveDriver(frame) : log()));
  }

  /** Runs `step`, and the steps with which the host continues. Each one finishes once. */
  run(step: ScriptStep, host: Host): void {
    this.#run = { step, host, phase: "starting" };
    const cause = this.#machine.run();
    this.#finish({ limit: cause ?? "the script has stopped the engine" }, false);
  }

  /** Redis's `pcall` returns the field `err` in place of an error that is a table. */
  #protectedCall(frame: Frame, original: () => number): number {
    // Without an argument, Redis calls the status that it has pushed.
    if (frame.size === 0) frame.push(true);
    const count = original();
    if (frame.heap.isTrue(frame.slot(1)) || frame.type(2) !== "table") return count;
    frame.pushResult(this.#errOf, 2);
    if (frame.type(3) === "string" || frame.type(3) === "number") frame.popInto(2);
    return frame.size;
  }

  #isDriver(frame: Frame): boolean {
    if (this.#run?.phase === "starting") return true;
    return frame.type(1) === "function" && frame.heap.word(frame.slot(1)) === this.#errOf;
  }

  #serveDriver(frame: Frame): number {
    const run = this.#run;
    if (run === undefined) return 0;
    const { step, phase } = run;
    if (phase === "starting") {
      this.#errOf = frame.heap.word(frame.slot(1));
      this.#run = { ...run, phase: "compiling" };
      frame.hideCaller();
      frame.push(step.source);
      return 1;
    }
    this.#machine.checkStack();
    const hasSucceeded = frame.heap.isTrue(frame.slot(2));
    let next: ScriptStep | undefined = step;
    if (phase === "running") next = this.#finish({ reply: resultOf(frame, hasSucceeded, step.sha) }, true);
    else if (!hasSucceeded)
      next = this.#finish({ reply: errorOf(compileErrorPrefix + frame.text(3)) }, false);
    else if (step.kind === "compile") next = this.#finish({ reply: step.sha }, true);
    if (next?.kind !== "script") return 0;
    const { keys, args } = next;
    this.#run = { step: next, host: run.host, phase: "running" };
    this.#random.reset(run.host.nextSeed());
    frame.setGlobal("KEYS", () => pushReply(frame, keys));
    frame.setGlobal("ARGV", () => pushReply(frame, args));
    frame.push(true);
    return 1;
  }

  #finish(outcome: Outcome, mayContinue: boolean): ScriptStep | undefined {
    const host = this.#run?.host;
    this.#run = undefined;
    return host?.finish(outcome, mayContinue);
  }
}

/** Converts the results of the driver's `xpcall`, and words an error as Redis does. */
function resultOf(frame: Frame, hasSucceeded: boolean, sha: string): PlainReply {
  const { heap } = frame;
  if (hasSucceeded) return frame.size < 3 ? null : new ReplyReader(heap).read(frame.slot(3));
  if (frame.type(3) !== "table") throw new Abort("the script's error has no text");
  const fields = heap.fields(frame.slot(3));
  const [message = "", position = ""] = [fields.get(1), fields.get(2)].map((slot) =>
    slot === undefined ? "" : heap.text(slot),
  );
  const line = /^user_script:(\d+):/.exec(position)?.[1];
  const where = line === undefined ? "" : `, on @user_script:${line}.`;
  return errorOf(`${beforeNul(message.slice(0, errorBytesMax))} script: ${sha}${where}`);
}
