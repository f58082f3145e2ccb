/**
 * Closes the idle connections to an address. A dispatcher has no method for that, but undici reports the
 * socket of each request on a diagnostics channel.
 * @module
 */
import { subscribe } from "node:diagnostics_channel";
import type { Socket } from "node:net";
import type { DiagnosticsChannel } from "undici";

/** The last request of each open connection. */
const lastRequests = new Map<Socket, DiagnosticsChannel.Request>();
let isTracking = false;

/** Starts to follow the connections of the process. Later calls have no effect. */
export function trackConnections(): void {
  if (isTracking) return;
  isTracking = true;
  subscribe("undici:client:sendHeaders", (message) => {
    const { socket, request } = message as DiagnosticsChannel.ClientSendHeadersMessage;
    if (!lastRequests.has(socket)) socket.once("close", () => lastRequests.delete(socket));
    lastRequests.set(socket, request);
  });
}

/** The dispatcher then gives each request to the origin of `url` a new connection. */
export function closeIdleConnections(url: string): void {
  const { origin } = new URL(url);
  for (const [socket, request] of lastRequests) {
    // A connection is still in use after a request for an upgrade has completed.
    const isUpgraded = "upgrade" in request && request.upgrade;
    if (request.origin === origin && request.completed && !isUpgraded) socket.destroy();
  }
}
