import { createServer, type Server } from "node:net";

/** Below Linux's ephemeral ports, so that no outgoing connection can take the port of a stopped node. */
const lowest = 10_000;
const highest = 32_000;
/** Ports are reserved in aligned blocks, each by a listener on its last port. */
const blockPorts = 32;

/**
 * Returns the first of `count` consecutive ports that are free now. No other caller, in any process, receives
 * them until this process exits, even while their servers are starting or stopped.
 */
export async function freePorts(count: number): Promise<number> {
  if (count >= blockPorts) throw new Error(`at most ${blockPorts - 1} ports can be reserved, not ${count}`);
  for (let tries = 0; tries < 200; tries++) {
    const first = lowest + blockPorts * Math.floor((Math.random() * (highest - lowest)) / blockPorts);
    const reservation = await listen(first + blockPorts - 1);
    if (reservation === undefined) continue;
    reservation.unref();
    const free = await Promise.all(Array.from({ length: count }, (_, i) => isFree(first + i)));
    if (free.every(Boolean)) return first;
    reservation.close();
  }
  throw new Error(`no ${count} free ports in a row`);
}

export async function isFree(port: number): Promise<boolean> {
  const server = await listen(port);
  if (server === undefined) return false;
  await new Promise((resolve) => server.close(resolve));
  return true;
}

/** @returns undefined if the port is in use */
function listen(port: number): Promise<Server | undefined> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.once("error", () => resolve(undefined));
    server.listen({ port, host: "127.0.0.1", exclusive: true }, () => resolve(server));
  });
}
