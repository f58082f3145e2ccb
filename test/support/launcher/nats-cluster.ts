import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { type NatsServer, startNatsServer } from "#transport";
import { freePorts } from "#transport/testing/ports";

type Defer = (end: () => Promise<void>) => void;

interface Proxy {
  readonly port: number;
  setCut(isCut: boolean): void;
}

/** Real nats-server processes on loopback, whose routes pass through proxies. */
export interface NatsCluster {
  readonly servers: readonly NatsServer[];
  /** Cuts or restores all routes of one server. Its clients stay connected. */
  setCut(server: number, isCut: boolean): void;
}

export async function startNatsCluster(count: number, defer: Defer): Promise<NatsCluster> {
  const servers: NatsServer[] = [];
  const routePorts: number[] = [];
  const routes: { readonly ends: readonly number[]; readonly proxy: Proxy }[] = [];
  // Servers also dial the addresses that others advertise, which would bypass the proxies.
  const advertised = await startProxy(undefined, defer);
  for (let at = 0; at < count; at++) {
    const proxies = await Promise.all(routePorts.map((port) => startProxy(port, defer)));
    routes.push(...proxies.map((proxy, other) => ({ ends: [at, other], proxy })));
    const port = await freePorts(2);
    routePorts.push(port + 1);
    const configuration = `server_name: "s${at},host=h${at}"
      ping_interval: "1s"
      ping_max: 2
      cluster {
        name: test
        listen: "127.0.0.1:${routePorts[at]}"
        advertise: "127.0.0.1:${advertised.port}"
        routes: ${JSON.stringify(proxies.map((proxy) => `nats-route://127.0.0.1:${proxy.port}`))}
      }`;
    const server = await startNatsServer({ port, configuration });
    defer(() => server.stop());
    servers.push(server);
  }
  return {
    servers,
    setCut(server, isCut) {
      for (const { ends, proxy } of routes) if (ends.includes(server)) proxy.setCut(isCut);
    },
  };
}

/** A cut silences the open connections, as a firewall does, and rejects new ones. */
async function startProxy(target: number | undefined, defer: Defer): Promise<Proxy> {
  const sockets = new Set<Socket>();
  let isCut = false;
  const forward = (from: Socket, to: Socket): void => {
    sockets.add(from.setNoDelay());
    from.on("data", (data) => isCut || to.write(data));
    from.on("error", () => {});
    from.on("close", () => sockets.delete(from) && to.destroy());
  };
  const server = createServer((client) => {
    if (isCut || target === undefined) return void client.destroy();
    const upstream = connect(target, "127.0.0.1");
    forward(client, upstream);
    forward(upstream, client);
  });
  const dropAll = (): void => {
    for (const socket of sockets) socket.destroy();
  };
  await once(server.listen(0, "127.0.0.1"), "listening");
  defer(async () => {
    dropAll();
    await once(server.close(), "close");
  });
  return {
    port: (server.address() as AddressInfo).port,
    setCut(value) {
      if (isCut && !value) dropAll();
      isCut = value;
    },
  };
}
