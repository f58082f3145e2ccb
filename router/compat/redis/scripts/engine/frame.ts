import type { Heap, LuaType, Slot } from "./heap.ts";
import { slotBytes } from "./heap.ts";
import { type Machine, type Native, offsets } from "./machine.ts";

/**
 * Takes the place of a library's C function, and returns the number of its results.
 * @param original - runs that function on the frame
 */
export type Replacement = (frame: Frame, original: () => number) => number;

/** The engine's own functions, before any is replaced. */
type Helpers = Readonly<Record<"error" | "pcall" | "rawset" | "tonumber" | "tostring", Native>>;

/** Lets TypeScript take the place of the libraries' C functions. */
export class Library {
  readonly machine: Machine;
  readonly helpers: Helpers;

  constructor(machine: Machine) {
    const native = (path: string): Native => machine.native(machine.closure(path));
    this.machine = machine;
    this.helpers = {
      error: native("error"),
      pcall: native("pcall"),
      rawset: native("rawset"),
      tonumber: native("tonumber"),
      tostring: native("tostring"),
    };
  }

  /** @param target - a path such as `string.rep`, or the address of a closure */
  replace(target: string | number, replacement: Replacement): void {
    const closure = typeof target === "string" ? this.machine.closure(target) : target;
    const original = this.machine.native(closure);
    this.machine.replace(closure, (state) => replacement(new Frame(this, state), () => original(state)));
  }
}

/**
 * The Lua stack of a running C function, with indexes from 1. Lua guarantees it 20 free slots. A replacement
 * runs in the frame of the original, so errors name the same function and line as in Redis.
 */
export class Frame {
  readonly heap: Heap;
  readonly #library: Library;
  readonly #state: number;

  constructor(library: Library, state: number) {
    this.heap = library.machine.heap;
    this.#library = library;
    this.#state = state;
  }

  get size(): number {
    return (this.heap.word(this.#state + offsets.state.top) - this.slot(1)) / slotBytes;
  }

  /** The address of the running closure. */
  get closure(): number {
    return this.heap.word(this.heap.word(this.#call + offsets.call.closure));
  }

  get #call(): number {
    return this.heap.word(this.#state + offsets.state.call);
  }

  slot(index: number): Slot {
    return this.heap.word(this.#state + offsets.state.base) + (index - 1) * slotBytes;
  }

  /** An absent argument is nil. */
  type(index: number): LuaType {
    return index > this.size ? "nil" : this.heap.type(this.slot(index));
  }

  /** @returns a number, or a string that Lua converts to one */
  number(index: number): number | undefined {
    const type = this.type(index);
    if (type === "number") return this.heap.number(this.slot(index));
    if (type !== "string") return undefined;
    this.pushCopy(index);
    this.call(this.#library.helpers.tonumber, 1);
    const result = this.#pop();
    return this.heap.type(result) === "number" ? this.heap.number(result) : undefined;
  }

  /** @returns a string, or a number as Lua converts it, in Latin-1 */
  text(index: number): string | undefined {
    const type = this.type(index);
    if (type === "string") return this.heap.text(this.slot(index));
    if (type !== "number") return undefined;
    this.pushCopy(index);
    this.call(this.#library.helpers.tostring, 1);
    return this.heap.text(this.#pop());
  }

  /** Drops the values above `size`. */
  truncate(size: number): void {
    this.heap.setWord(this.#state + offsets.state.top, this.slot(size + 1));
  }

  /** A string is Latin-1, and undefined is nil. */
  push(value: string | number | boolean | undefined): void {
    if (typeof value === "string") this.call((state) => this.#library.machine.create(state, value), 0);
    else if (typeof value === "number") this.heap.setNumber(this.#grow(), value);
    else this.heap.set(this.#grow(), value === undefined ? "nil" : "boolean", Number(value === true));
  }

  pushTable(): void {
    this.call((state) => this.#library.machine.create(state, undefined), 0);
  }

  pushCopy(index: number): void {
    this.heap.copy(this.slot(index), this.#grow());
  }

  set(index: number, value: string | number): void {
    this.push(value);
    this.popInto(index);
  }

  popInto(index: number): void {
    this.heap.copy(this.#pop(), this.slot(index));
  }

  /** Pops a value and a key, and stores them in the table below. */
  popField(): void {
    this.call(this.#library.helpers.rawset, 3);
  }

  /** Sets a global to the value that `pushValue` pushes, although scripts cannot. */
  setGlobal(name: string, pushValue: () => void): void {
    const { globals } = this.#library.machine;
    this.heap.copy(globals, this.#grow());
    this.push(name);
    pushValue();
    this.heap.setReadOnly(globals, false);
    this.popField();
    this.heap.setReadOnly(globals, true);
    this.#pop();
  }

  /** Pushes the result of a Lua function, which is given by its address, for the value at `index`. */
  pushResult(closure: number, index: number): void {
    this.heap.set(this.#grow(), "function", closure);
    this.pushCopy(index);
    this.call(this.#library.helpers.pcall, 2);
  }

  /** Replaces the last `count` values by the last result of a C function that receives them. */
  call(native: Native, count: number): void {
    const below = this.size - count;
    this.#moveBase(below);
    native(this.#state);
    this.#moveBase(-below);
    this.popInto(below + 1);
    this.truncate(below + 1);
  }

  /** Raises the last value as an error. A string gets the caller's line, as from `luaL_error`. */
  raise(): number {
    this.call(this.#library.helpers.error, 1);
    return 0;
  }

  /** Hides the lines of the calling Lua function from errors, as if it were a C function. */
  hideCaller(): void {
    const caller = this.heap.word(this.heap.word(this.#call - offsets.call.bytes + offsets.call.closure));
    this.heap.setWord(this.heap.word(caller + offsets.closure.code) + offsets.code.lines, 0);
  }

  #moveBase(slots: number): void {
    const base = this.slot(1 + slots);
    this.heap.setWord(this.#state + offsets.state.base, base);
    this.heap.setWord(this.#call + offsets.call.base, base);
  }

  #grow(): Slot {
    const top = this.heap.word(this.#state + offsets.state.top);
    this.heap.setWord(this.#state + offsets.state.top, top + slotBytes);
    return top;
  }

  #pop(): Slot {
    const top = this.heap.word(this.#state + offsets.state.top) - slotBytes;
    this.heap.setWord(this.#state + offsets.state.top, top);
    return top;
  }
}
