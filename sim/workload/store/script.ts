/**
 * Sequential client code under the virtual clock. Promises would not do, because a run is one synchronous loop.
 * @module
 */

/** Starts something, and calls `done` once when it has finished. */
type Task = (done: () => void) => void;

/** A procedure that waits with `yield*`. */
export type Script<T = void> = Generator<Task, T, void>;

/** Waits for a callback and returns its argument. */
export function* wait<T>(start: (done: (result: T) => void) => void): Script<T> {
  let result: T | undefined;
  yield (done) =>
    start((value) => {
      result = value;
      done();
    });
  return result as T;
}

export function runScript(script: Script<unknown>, done: () => void): void {
  const next = script.next();
  if (next.done === true) done();
  else next.value(() => runScript(script, done));
}

/** Runs scripts concurrently, and waits for all of them. */
export function* together(scripts: readonly Script[]): Script {
  yield (done) => {
    let left = scripts.length;
    for (const script of scripts) runScript(script, () => (--left === 0 ? done() : undefined));
  };
}
