import type { VirtualClock } from "#runtime";

/** Advances virtual time until `work` has finished. Real I/O gets a turn before each millisecond. */
export async function settle<T>(clock: VirtualClock, work: Promise<T>): Promise<T> {
  let isSettled = false;
  const end = (): void => {
    isSettled = true;
  };
  work.then(end, end);
  while (!isSettled) {
    await new Promise(setImmediate);
    clock.advance(1);
  }
  return await work;
}
