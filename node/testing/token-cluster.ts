import type { ApiType } from "#proto";
import { ConsulService, legacyService, RedisServer } from "#router/compat";
import { type HttpServerOptions, parseTokenFile } from "#router/http";
import { invariant } from "#runtime";
import { ServedCluster } from "./served-cluster.ts";

export interface Ports {
  readonly http: string;
  readonly consul: string;
  readonly redis: number;
}

/** The server of a stateless router, with all its listeners, stored tokens and the file token `root`. */
export class TokenCluster extends ServedCluster {
  #redis: RedisServer | undefined;

  async listenAll(more: Partial<HttpServerOptions> & { readonly isOpen?: boolean } = {}): Promise<Ports> {
    for (const { services } of [this.front, ...this.nodes.values()]) services.tokens.start();
    const tokens = parseTokenFile("root admin\nscraper prometheus:metrics");
    invariant(typeof tokens !== "string", "the token file is valid");
    const sources = {
      storedTokens: this.front.services.tokens.table,
      ...(more.isOpen === true ? {} : { tokens }),
    };
    const http = await this.listen({ ...sources, compatService: legacyService({ isStrict: true }), ...more });
    const { server } = this;
    invariant(server !== undefined, "the server listens");
    const consul = await server.listenFor((shared) => new ConsulService(shared), "127.0.0.1", 0);
    this.#redis = new RedisServer({
      ...this.backend,
      ...sources,
      random: this.random.fork("redis"),
      version: "0.0.0",
      unread: server.unread,
    });
    const redis = await this.#redis.listen("127.0.0.1", 0);
    this.until("Consul's keyspace exists", () => this.front.routes.keyspace("consul") !== undefined);
    return { http, consul: `http://127.0.0.1:${consul.port}`, redis: redis.port };
  }

  /** Sends a request to the main port, without a socket. */
  async send<Body = ApiType<"Token">>(
    token: string | undefined,
    line: string,
    body?: unknown,
    headers: Readonly<Record<string, string>> = {},
  ): Promise<{ status: number; text: string; body: Body }> {
    const [method = "", url = ""] = line.split(" ");
    const authorization = token === undefined ? {} : { authorization: `Bearer ${token}` };
    invariant(this.server !== undefined, "the server listens");
    const response = await this.settled(
      this.server.inject({
        method: method as "GET",
        url,
        headers: { host: "localhost", "content-type": "application/json", ...authorization, ...headers },
        ...(body === undefined ? {} : { payload: JSON.stringify(body) }),
      }),
    );
    const isJson = String(response.headers["content-type"]).endsWith("json");
    const text = response.body;
    return { status: response.statusCode, text, body: JSON.parse(isJson ? text : "{}") };
  }

  /**
   * Creates a stored token.
   * @returns its secret
   */
  async create(name: string, grants: ApiType<"NewGrants">, more: object = {}): Promise<string> {
    const { body, text } = await this.send("root", "POST /v1/admin/tokens", { name, grants, ...more });
    invariant(body.secret !== undefined, text);
    return body.secret;
  }

  override async close(): Promise<void> {
    await this.settled(this.#redis?.close() ?? Promise.resolve());
    await super.close();
  }
}
