import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { ConsulService, legacyService, RedisServer } from "#router/compat";
import { HttpServer, parseTokenFile } from "#router/http";
import { ServedCluster } from "./served-cluster.ts";

export interface Received {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
}

/** A virtual cluster that serves every protocol, to the tokens `admin`, and `secret` named `tenant`. */
export class TenantCluster extends ServedCluster {
  url = "";
  consulUrl = "";
  redisPort = 0;
  #close = (): Promise<unknown> => Promise.resolve();
  #redis: Socket | undefined;

  /** @param placesMax - replaces the limits of watches and of blocking queries */
  async open(placesMax?: number): Promise<void> {
    const tokens = parseTokenFile("admin admin\nsecret tenant:write");
    if (typeof tokens === "string") throw new Error(tokens);
    const common = { ...this.backend, random: this.random, version: "0.0.0", tokens };
    const http = new HttpServer({
      ...common,
      readiness: () => ({ ready: true, reasons: [] }),
      localView: () => undefined,
      collect: () => [],
      hosts: [],
      corsOrigins: [],
      watchesMax: placesMax,
      compatService: legacyService({ isStrict: false }),
    });
    const redis = new RedisServer({ ...common, unread: http.unread });
    this.url = `http://127.0.0.1:${(await http.listen("127.0.0.1", 0)).port}`;
    const consul = await http.listenFor(
      (shared) => new ConsulService(shared, { waitsMax: placesMax }),
      "127.0.0.1",
      0,
    );
    this.consulUrl = `http://127.0.0.1:${consul.port}`;
    this.redisPort = (await redis.listen("127.0.0.1", 0)).port;
    this.#redis = connect(this.redisPort, "127.0.0.1");
    this.#close = () => Promise.all([redis.close(), http.close(0)]);
    this.until(
      "Consul's keyspace exists",
      () => this.front.routes.keyspace("consul") !== undefined && this.isHealthy,
    );
    await this.redis("AUTH secret");
  }

  /** @param request - a method and a path, which starts with `consul:` for the Consul API */
  fetch(request: string, body?: object | string, token = "secret", accept = "*/*"): Promise<Response> {
    const [method = "", path = ""] = request.split(" ");
    const url = path.startsWith("consul:") ? this.consulUrl + path.slice("consul:".length) : this.url + path;
    return fetch(url, {
      method,
      headers: { "content-type": "application/json", authorization: `Bearer ${token}`, accept },
      body: typeof body === "object" ? JSON.stringify(body) : (body ?? null),
    });
  }

  async send(...request: Parameters<TenantCluster["fetch"]>): Promise<Received> {
    const response = await this.settled(this.fetch(...request));
    return { status: response.status, headers: response.headers, text: await this.settled(response.text()) };
  }

  /**
   * Pipelines commands.
   * @returns the lines of their replies
   */
  async redis(...commands: string[]): Promise<string[]> {
    const socket = this.#redis as Socket;
    socket.write([...commands, "PING", ""].join("\r\n"));
    let replies = "";
    const collect = (chunk: Buffer): void => {
      replies += chunk;
    };
    socket.on("data", collect);
    while (!replies.endsWith("+PONG\r\n")) await this.settled(once(socket, "data"));
    socket.off("data", collect);
    return replies.split("\r\n").slice(0, -2);
  }

  override async close(): Promise<void> {
    this.#redis?.destroy();
    await this.settled(this.#close());
  }
}
