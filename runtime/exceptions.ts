import type { Logger } from "./logger.ts";

/** The layers that survive an exception from a handler, because it concerns one message or request. */
type Layer = "transport" | "rpc" | "http";

const counts: Record<Layer, number> = { transport: 0, rpc: 0, http: 0 };

/** The exceptions that this process has survived. Only a metric reads them. */
export const caughtExceptions: Readonly<Record<Layer, number>> = counts;

/** Logs and counts an unexpected exception after which the process continues (R108). */
export function reportException(
  logger: Logger,
  layer: Layer,
  fields: { readonly err: unknown; readonly [name: string]: unknown },
  message: string,
): void {
  counts[layer]++;
  logger.error(fields, message);
}
