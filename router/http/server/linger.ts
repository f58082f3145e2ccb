import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from "node:http";
import type { Clock } from "#runtime";

/** Limits on draining a rejected body. After either, the connection may be closed. */
const bytesMax = 64 * 1024 * 1024;
const timeMaxMs = 2_000;

export function announcesBody(headers: IncomingHttpHeaders): boolean {
  return headers["transfer-encoding"] !== undefined || Number(headers["content-length"] ?? 0) > 0;
}

/** Whether part of the request's body has yet to arrive. */
export function isBodyPending(request: IncomingMessage): boolean {
  if (request.complete || request.readableEnded || request.destroyed) return false;
  return announcesBody(request.headers);
}

/**
 * Lingering close: sends the response at once, but ends it only after the body has been drained. Closing a
 * socket with unread input resets the connection, and the client would lose the response.
 */
export function respondAndLinger(
  request: IncomingMessage,
  response: ServerResponse,
  body: Uint8Array | string,
  clock: Clock,
): void {
  let bytes = 0;
  const end = (): void => {
    cancel();
    request.off("data", onData);
    if (!response.writableEnded) response.end();
  };
  const onData = (chunk: Buffer): void => {
    bytes += chunk.length;
    if (bytes > bytesMax) end();
  };
  const cancel = clock.after(timeMaxMs, end);
  request.on("data", onData).once("end", end).once("close", end).on("error", end);
  response.flushHeaders();
  if (body.length > 0) response.write(body);
}
