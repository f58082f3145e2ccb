/**
 * The API of stcache: `/get` and `/set` on strings in the keyspace `default`.
 * @module
 */
import { noBytes } from "#proto";
import { Problem } from "#router/http";
import type { CompatRoute } from "../service.ts";

const textHead = "Content-Type: text/plain; charset=utf-8\r\nX-Content-Type-Options: nosniff\r\n";

/** Responds with an empty line for an absent key. */
export const stcacheGet: CompatRoute = {
  paths: ["/get"],
  GET: async (request) => {
    const found = await request.read("default", request.keyParameter());
    const value = found?.stored.value ?? noBytes;
    request.exchange.respond(200, textHead, Buffer.concat([value, Buffer.from("\n")]));
  },
};

export const stcacheSet: CompatRoute = {
  paths: ["/set"],
  GET: async (request) => {
    const { exchange, parameters } = request;
    // CSRF protection: any page can send this GET through an image tag, which carries no Origin header.
    const site = exchange.headers["sec-fetch-site"];
    if (site === "cross-site" || site === "same-site")
      throw new Problem("forbidden", "cross-site writes are not allowed");
    const value = parameters.bytes("value");
    if (value === undefined) throw new Problem("bad_parameter", 'parameter "value" is required');
    const contentType = "text/plain; charset=utf-8";
    await request.write("default", { kind: "put", key: request.keyParameter(), value, contentType });
    exchange.respond(200, textHead, "ok\n");
  },
};
