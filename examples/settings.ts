/**
 * A settings service over HTTP: it serves reads from memory, also in an outage, and says if they are current.
 */
import { createServer, type IncomingMessage, type Server } from "node:http";
import { json as readJson } from "node:stream/consumers";
import { json, Kvorum, KvorumError } from "kvorum";
import * as z from "zod";

const Setting = z.union([z.boolean(), z.number(), z.string()]);

type Reply = [status: number, body: unknown];

/** Resolves once all settings are loaded. Closing the server ends their updates. */
export async function openSettings(kv: Kvorum, log: (line: string) => void): Promise<Server> {
  const stored = kv.at("settings/", json(Setting));
  // Without `onInvalid`, one invalid value would fail the list of all settings.
  const live = await stored.live({}, { onInvalid: ({ key }) => log(`${JSON.stringify(key)} is invalid`) });
  live.onChange((name, entry) => log(`${JSON.stringify(name)} is ${JSON.stringify(entry?.value ?? null)}`));
  live.onStatus((status) => log(`status: ${status}`));

  async function handle(request: IncomingMessage): Promise<Reply> {
    const { method, url = "" } = request;
    const { status } = live;
    // `reconnecting` ends by itself. `closed` does not, as after a revoked token, so it calls for a restart.
    if (method === "GET" && url === "/health") return [status === "closed" ? 503 : 200, { status }];
    if (method === "GET" && url === "/settings") {
      const settings = Object.fromEntries([...live].map(([name, { value }]) => [name, value]));
      return [200, { status, settings }];
    }
    const name = /^\/settings\/([\w.-]{1,100})$/.exec(url)?.[1];
    if (method === "DELETE" && name !== undefined) return [200, await stored.delete(name)];
    if (method !== "PUT" || name === undefined) return [404, { error: "no such route" }];
    if (!(Number(request.headers["content-length"]) <= 1_000))
      return [400, { error: "the body needs a Content-Length of at most 1,000" }];
    const value = Setting.safeParse(await readJson(request).catch(() => undefined));
    if (!value.success) return [400, { error: "a setting is a boolean, a number or a string, in JSON" }];
    await stored.put(name, value.data);
    return [200, { [name]: value.data }];
  }

  function replyTo(error: unknown): Reply {
    log(`${error}`);
    return [KvorumError.is(error) && error.retryable ? 503 : 500, { error: "the request failed" }];
  }

  const server = createServer((request, response) => {
    void handle(request)
      .catch(replyTo)
      .then(([status, body]) => {
        response.writeHead(status, { "content-type": "application/json" }).end(`${JSON.stringify(body)}\n`);
      });
  });
  return server.on("close", () => live.close());
}

if (process.argv[1] === import.meta.filename) {
  const stop = new AbortController();
  for (const name of ["SIGINT", "SIGTERM"]) process.on(name, () => stop.abort());
  const port = Number(process.env["PORT"] || 3000);
  const server = await openSettings(new Kvorum(), console.log);
  server.listen({ host: "127.0.0.1", port, signal: stop.signal }, () =>
    console.log(`the settings are at http://127.0.0.1:${port}/settings`),
  );
}
