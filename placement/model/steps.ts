/** Work that yields wherever the event loop may run (R13). */
export type Steps<T = void> = Generator<undefined, T>;

/** Runs all steps without a pause. */
export function complete<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

const itemsPerStep = 250;

/** Calls `visit` for each item, and yields between batches of them. */
export function* visitInSteps<T>(items: Iterable<T>, visit: (item: T) => void): Steps {
  const iterator = items[Symbol.iterator]();
  while (visitBatch(iterator, visit)) yield;
}

/** @returns whether items may be left */
function visitBatch<T>(iterator: Iterator<T>, visit: (item: T) => void): boolean {
  for (let count = 0; count < itemsPerStep; count++) {
    const next = iterator.next();
    if (next.done === true) return false;
    visit(next.value);
  }
  return true;
}
