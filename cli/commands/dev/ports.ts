import { createServer } from "node:net";

/** Those of `ports` on which nobody can listen on the loopback now. */
export async function portsInUse(ports: readonly number[]): Promise<readonly number[]> {
  const used = await Promise.all(ports.map(async (port) => ((await isFree(port)) ? [] : [port])));
  return used.flat();
}

/** @returns the first of `count` ports in a row, from `from` on, on which nobody listens */
export async function freePorts(count: number, from: number): Promise<number> {
  for (let first = from; ; first += count) {
    const row = Array.from({ length: count }, (_, at) => first + at);
    if ((await portsInUse(row)).length === 0) return first;
  }
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(false));
    server.listen({ port, host: "127.0.0.1", exclusive: true }, () => server.close(() => resolve(true)));
  });
}
