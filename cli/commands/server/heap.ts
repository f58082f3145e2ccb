import { setFlagsFromString } from "node:v8";

/** V8's own maximum growth factor, 4, as a percentage above 1. */
const heapFlag = "--heap-growing-percent=300";

/**
 * Lets the heap grow to four times its live size before a full collection. By default V8 gives a slowly filling heap
 * little headroom, so streaming a snapshot causes several full collections per second. Each pauses the event loop for 5
 * to 25 ms, which dominates request latency while a replica moves. V8 reads the flag again after each collection.
 */
export function letHeapGrow(): void {
  setFlagsFromString(heapFlag);
}
