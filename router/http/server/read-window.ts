/** The number of reads that a new connection may have in flight. Each value may have the maximum size. */
export const firstReadWindow = 1;
const windowBytes = 1024 * 1024;

/**
 * The number of reads that a connection may have in flight after a response of `bytes`. It doubles with each
 * response, but responses of that size take no more than about 1 MiB together (R41).
 */
export function nextReadWindow(window: number, bytes: number, windowMax: number): number {
  return Math.min(2 * window, windowMax, Math.ceil(windowBytes / bytes));
}
