/** The WebAssembly instance of the engine: its imports, its C stack, and the reset of its memory. @module */
import { invariant } from "#runtime";
import { scriptLimits } from "../batch.ts";
import { Abort } from "./abort.ts";
import { Heap, type Slot, slotBytes } from "./heap.ts";

/** A `lua_CFunction`. It receives the address of a `lua_State`, and returns the number of its results. */
export type Native = (state: number) => number;

/** A constant of the table `redis`, or with null a function that `replace` has yet to define. */
export type Property = string | number | null;

interface Exports {
  readonly memory: { readonly buffer: ArrayBuffer };
  readonly __indirect_function_table: {
    get(index: number): (state: number, data?: number) => number;
    set(index: number, native: Native): void;
  };
  __wasm_call_ctors(): void;
  _emscripten_stack_restore(pointer: number): void;
  emscripten_stack_get_current(): number;
  setThrew(threw: number, value: number): void;
  set_compat(flags: number): void;
  set_limits(instructionsMax: number, replyBytesMax: number, argumentBytesMax: number): void;
  init(): number;
  eval(result: number, source: number, sourceBytes: number): void;
  alloc(bytes: number): number;
}

/** The types of Node lack it. */
declare const WebAssembly: {
  Module: { new (code: Uint8Array): object; imports(module: object): { name: string }[] };
  Instance: new (module: object, imports: object) => { exports: unknown };
  RuntimeError: ErrorConstructor;
};

/** Offsets in `lua_State`, `CallInfo`, `Closure`, `Proto` and `lua_longjmp`. */
export const offsets = {
  state: { top: 8, base: 12, call: 20, callsCapacity: 48, cCalls: 52, globals: 72, jump: 112 },
  call: { base: 0, closure: 4, bytes: 24 },
  closure: { code: 16, upvalue: 24 },
  code: { lines: 20 },
  jump: { status: 160 },
} as const;

/** Lua's `LUAI_MAXCCALLS`, `LUAI_MAXCALLS` and `LUA_ERRMEM`. */
const lua = { cCallsMax: 200, callsMax: 20_000, memoryStatus: 4 };

/**
 * The engine's own C stack has 64 KiB, and overflows into its data unchecked. Lua's limits keep every
 * recursion but that of patterns within 2 MiB, and patterns exhaust V8's stack first, which is checked.
 */
const defaultStackBytes = 4 * 2 ** 20;
/** The end of the stack, which a run must leave unchanged. It is larger than any function's frame. */
const guard = Buffer.alloc(16 * 1024, 0xa5);
/** A fresh state is smaller than this. */
const freshBytesMax = 2 ** 20;

const outOfMemory = `the script needs more than ${scriptLimits.memoryBytesMax / 2 ** 20} MiB of memory`;
const tooDeep = "the script nests too deeply for the stack";

/** Unwinds the engine's functions for a Lua error. */
const longJump = Symbol("longjmp");

/** A module that exports its one import, of the type `Native`. A table of functions accepts only such. */
const adapter = Buffer.from("0061736d0100000001060160017f017f02070101650166000007050101660000", "hex");

/** Types in the engine's encodings of replies and properties. */
const replyTypes = { string: 2, table: 3 };
const propertyTypes = { number: [0, 2], string: [0, 3], function: [1, 0] };

export class Machine {
  readonly heap: Heap;
  readonly #exports: Exports;
  readonly #guardStart: number;
  readonly #stackEnd: number;
  /** The memory below and above the stack, before any script. */
  readonly #fresh: readonly { readonly start: number; readonly bytes: Uint8Array }[];
  readonly #program: { readonly start: number; readonly bytes: number; readonly result: number };
  /** The engine's `redis.pcall`, which pushes whatever the host replies. */
  readonly #pushReply: Native;
  /** The text of that reply, or undefined for an empty table. */
  #reply: string | undefined;
  #mainState = 0;

  /** @param program - the Lua source that `run` runs */
  constructor(
    code: Uint8Array,
    properties: Readonly<Record<string, Property>>,
    program: string,
    stackBytes: number = defaultStackBytes,
  ) {
    const module = new WebAssembly.Module(code);
    const imports = this.#importsOf(module, properties);
    const instance = new WebAssembly.Instance(module, { env: imports, wasi_snapshot_preview1: imports });
    const exports = instance.exports as Exports;
    this.#exports = exports;
    this.heap = new Heap(exports.memory.buffer);
    const memory = this.heap.bytes;
    invariant(memory.length === scriptLimits.memoryBytesMax, "the engine's memory cannot grow");
    exports.__wasm_call_ctors();
    this.#guardStart = exports.alloc(guard.length + stackBytes);
    this.#stackEnd = (this.#guardStart + guard.length + stackBytes) & ~15;
    memory.set(guard, this.#guardStart);
    // No `os`, `print` or `server`.
    exports.set_compat(0);
    // A script can catch the error of the instruction limit, and a pattern is one instruction. Time limits
    // both.
    exports.set_limits(2 ** 32 - 1, 0, 0);
    invariant(exports.init() === 0, "the engine starts");
    const source = Buffer.from(program);
    this.#program = { start: this.#store(source), bytes: source.length, result: exports.alloc(8) };
    this.#pushReply = this.native(this.closure("redis.pcall"));
    const above = memory.subarray(this.#stackEnd, this.#stackEnd + 2 * freshBytesMax);
    const usedBytes = above.findLastIndex((byte) => byte !== 0) + 1;
    invariant(usedBytes < freshBytesMax, "the copy covers the whole state");
    this.#fresh = [
      { start: 0, bytes: Uint8Array.from(memory.subarray(0, this.#guardStart + guard.length)) },
      { start: this.#stackEnd, bytes: Uint8Array.from(above.subarray(0, usedBytes)) },
    ];
  }

  /** The table of globals. */
  get globals(): Slot {
    return this.#mainState + offsets.state.globals;
  }

  /** @returns the address of a library's function, such as `string.rep`. It is the same in every run. */
  closure(path: string): number {
    let slot: Slot | undefined = this.globals;
    for (const name of path.split(".")) slot = slot && this.heap.fields(slot).get(name);
    invariant(slot !== undefined && this.heap.type(slot) === "function", `the engine has ${path}`);
    return this.heap.word(slot);
  }

  /** @returns the current code of a C closure */
  native(closure: number): Native {
    return this.#exports.__indirect_function_table.get(this.heap.word(closure + offsets.closure.code));
  }

  /**
   * Replaces the code of a C closure, and of all that share it. Lua calls C only through the table of
   * functions, so no path of a script reaches the original.
   */
  replace(closure: number, native: Native): void {
    const { exports } = new WebAssembly.Instance(new WebAssembly.Module(adapter), { e: { f: native } });
    const index = this.heap.word(closure + offsets.closure.code);
    this.#exports.__indirect_function_table.set(index, (exports as { f: Native }).f);
  }

  /** Pushes a string, or else an empty table, on a frame that is empty. */
  create(state: number, text: string | undefined): number {
    this.#reply = text;
    return this.#pushReply(state);
  }

  /**
   * Runs the program on a fresh state, also if the time limit has interrupted the previous run.
   * @returns the cause if it was aborted
   */
  run(): string | undefined {
    for (const { start, bytes } of this.#fresh) this.heap.bytes.set(bytes, start);
    this.#exports._emscripten_stack_restore(this.#stackEnd);
    try {
      this.#exports.eval(this.#program.result, this.#program.start, this.#program.bytes);
      return undefined;
    } catch (error) {
      if (error instanceof RangeError || !this.#isGuardIntact()) return tooDeep;
      if (error instanceof Abort) return error.message;
      if (error instanceof WebAssembly.RuntimeError) return "the script has crashed the engine";
      throw error;
    }
  }

  /** @throws Abort if the C stack has overflowed, so that no result of this run can be trusted (R134) */
  checkStack(): void {
    if (!this.#isGuardIntact()) throw new Abort(tooDeep);
  }

  #isGuardIntact(): boolean {
    return guard.compare(this.heap.bytes, this.#guardStart, this.#guardStart + guard.length) === 0;
  }

  /** Every other import, such as those of files, aborts the script (R128). */
  #importsOf(module: object, properties: Readonly<Record<string, Property>>): object {
    const absent = WebAssembly.Module.imports(module).map(({ name }) => [
      name,
      () => {
        throw new Abort(`the script has made the engine call ${name}`);
      },
    ]);
    return {
      ...Object.fromEntries(absent),
      invoke_vii: (index: number, state: number, data: number) => this.#runProtected(index, state, data),
      _emscripten_throw_longjmp: () => {
        throw longJump;
      },
      emscripten_resize_heap: () => {
        throw new Abort(outOfMemory);
      },
      host_redis_pcall: (result: number) => this.#respond(result),
      host_redis_props: (result: number) => {
        const bytes = encodeProperties(properties);
        this.heap.setWord(result, this.#store(bytes));
        this.heap.setWord(result + 4, bytes.length);
      },
    };
  }

  /** The `setjmp` of every protected call, compilation and coroutine. */
  #runProtected(index: number, state: number, data: number): void {
    const exports = this.#exports;
    this.#mainState ||= state;
    this.#checkDepth(state);
    const stackPointer = exports.emscripten_stack_get_current();
    try {
      exports.__indirect_function_table.get(index)(state, data);
    } catch (error) {
      if (error !== longJump) throw error;
      this.#checkDepth(state);
      if (this.#isOutOfMemory(state)) throw new Abort(outOfMemory);
      exports._emscripten_stack_restore(stackPointer);
      exports.setThrew(1, 0);
    }
  }

  /** Scripts reach Lua's limits of depth a few levels earlier than in Redis, so none may catch them. */
  #checkDepth(state: number): void {
    const cCalls = this.heap.word(state + offsets.state.cCalls) & 0xffff;
    const callsCapacity = this.heap.word(state + offsets.state.callsCapacity);
    // `coroutine.resume` reports the limit without a protected call.
    if (cCalls >= lua.cCallsMax - 2 || callsCapacity > lua.callsMax) throw new Abort(tooDeep);
  }

  /** Whether the current error is about a size beyond 32 bits, for which the allocator does not abort. */
  #isOutOfMemory(state: number): boolean {
    const { heap } = this;
    if (heap.word(heap.word(state + offsets.state.jump) + offsets.jump.status) === lua.memoryStatus)
      return true;
    const error = heap.word(state + offsets.state.top) - slotBytes;
    return heap.type(error) === "string" && heap.text(error).endsWith("string length overflow");
  }

  #respond(result: number): void {
    const text = this.#reply ?? "";
    const start = this.#exports.alloc(5 + text.length);
    this.heap.bytes[start] = this.#reply === undefined ? replyTypes.table : replyTypes.string;
    this.heap.setWord(start + 1, text.length);
    this.heap.bytes.write(text, start + 5, "latin1");
    this.heap.setWord(result, start);
    this.heap.setWord(result + 4, 5 + text.length);
  }

  #store(bytes: Uint8Array): number {
    const start = this.#exports.alloc(bytes.length);
    this.heap.bytes.set(bytes, start);
    return start;
  }
}

function encodeProperties(properties: Readonly<Record<string, Property>>): Buffer {
  const word = (value: number): Uint8Array => new Uint8Array(Uint32Array.of(value).buffer);
  const text = (value: string): Uint8Array[] => [word(value.length), Buffer.from(value)];
  const encoded = Object.entries(properties).map(([name, value]) => {
    if (value === null) return [...text(name), Buffer.from(propertyTypes.function)];
    if (typeof value === "string") return [...text(name), Buffer.from(propertyTypes.string), ...text(value)];
    return [...text(name), Buffer.from(propertyTypes.number), new Uint8Array(Float64Array.of(value).buffer)];
  });
  return Buffer.concat([word(encoded.length), ...encoded.flat()]);
}
