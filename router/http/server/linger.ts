import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from "node:http";
import type { Clock } from "#runtime";

/** What is thrown away of a refused body before the connection may be cut. */
const bytesMax = 64 * 1024 * 1024;
const timeMaxMs = 2_000;

export function announcesBody(headers: IncomingHttpHeaders): boolean {
  return headers["transfer-encoding"] !== undefined || Number(headers["content-length"] ?? 0) > 0;
}

/** Whether more of the body may come: answered now, it would still be on its way. */
export function bodyIsComing(request: IncomingMessage): boolean {
  if (request.complete || request.readableEnded || request.destroyed) return false;
  return announcesBody(request.headers);
}

/**
 * Sends the answer at once, and its end only after the body: closing a socket with unread bytes resets it,
 * and a reset throws away what the client has not read yet, the answer itself.
 */
export function answerWhileBodyComes(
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
