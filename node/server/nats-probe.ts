/**
 * Over NATS, a dead node and one that has lost NATS look the same. Its HTTP port tells them apart.
 * @module
 */
import { get as httpGet, type IncomingMessage } from "node:http";
import { get as httpsGet } from "node:https";
import type { RouteNode } from "#proto";
import { natsNotConnected } from "../assembly/readiness.ts";

const timeoutMs = 1_000;
/** A result is reused for this long, so that requests for views cannot multiply the probes. */
const reuseMs = 2_000;
const bodyBytesMax = 8 * 1024;

type Node = Pick<RouteNode, "name" | "http">;

/**
 * Returns a function that finds the nodes whose `/readyz` says that they run without NATS.
 * @param isTls - whether this process serves HTTPS, as all of a cluster do or do not
 */
export function natsProbe(isTls: boolean): (nodes: readonly Node[], done: (names: string[]) => void) => void {
  const recent = new Map<string, Promise<boolean>>();
  const probe = (node: Node): Promise<boolean> => {
    const known = recent.get(node.name);
    if (known !== undefined) return known;
    const result = lacksNats(node, isTls).catch(() => false);
    recent.set(node.name, result);
    setTimeout(() => recent.delete(node.name), reuseMs).unref();
    return result;
  };
  return (nodes, done) =>
    void Promise.all(nodes.map(probe)).then((lacks) =>
      done(nodes.filter((_, i) => lacks[i]).map(({ name }) => name)),
    );
}

async function lacksNats({ name, http }: Node, isTls: boolean): Promise<boolean> {
  if (http === "" || /^(0\.0\.0\.0|\[::\]):/.test(http)) return false;
  // A node does not know the authority of its peers' HTTP certificates. The request carries no credential,
  // and its response only selects a piece of advice.
  const options = { agent: false, signal: AbortSignal.timeout(timeoutMs), rejectUnauthorized: false };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    (isTls ? httpsGet : httpGet)(`http${isTls ? "s" : ""}://${http}/readyz`, options, resolve).on(
      "error",
      reject,
    );
  });
  let body = "";
  for await (const chunk of response) {
    body += chunk;
    if (body.length > bodyBytesMax) return false;
  }
  // A loopback address of another host leads to a different node.
  return response.headers["kvorum-served-by"] === name && body.includes(natsNotConnected);
}
