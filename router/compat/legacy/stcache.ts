/** `/get` and `/set`, texts in the keyspace `default`. @module */
import { noBytes } from "#proto";
import { Problem } from "#router/http";
import type { FormRoute } from "../service.ts";

const textHead = "Content-Type: text/plain; charset=utf-8\r\nX-Content-Type-Options: nosniff\r\n";

/** An absent key is an empty line. */
export const stcacheGet: FormRoute = {
  paths: ["/get"],
  GET: async (request) => {
    const found = await request.read("default", request.keyParameter());
    const value = found?.stored.value ?? noBytes;
    request.exchange.answer(200, textHead, Buffer.concat([value, Buffer.from("\n")]));
  },
};

export const stcacheSet: FormRoute = {
  paths: ["/set"],
  GET: async (request) => {
    const { exchange, parameters } = request;
    // An image in any page could ask for this, and the browser would say no Origin.
    const site = exchange.headers["sec-fetch-site"];
    if (site === "cross-site" || site === "same-site")
      throw new Problem("forbidden", "cross-site writes are not allowed");
    const value = parameters.bytes("value");
    if (value === undefined) throw new Problem("bad_parameter", 'parameter "value" is required');
    const contentType = "text/plain; charset=utf-8";
    await request.write("default", { kind: "put", key: request.keyParameter(), value, contentType });
    exchange.answer(200, textHead, "ok\n");
  },
};
