/**
 * Calls the Kubernetes API and Kvorum's admin API. The scripts of this folder also run in the image of the
 * previous release, so they use only its routes. Each call reads its credentials anew.
 * @module
 */
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";

const timeoutMs = 10_000;
const account = "/var/run/secrets/kubernetes.io/serviceaccount";

/** @param {string} name */
export function variable(name) {
  const value = process.env[name];
  if (value === undefined) throw new Error(`${name} is not set`);
  return value;
}

/** @param {string} line */
export function log(line) {
  process.stdout.write(`${line}\n`);
}

/** @param {unknown} error */
export function messageOf(error) {
  return error instanceof Error ? error.message : String(error);
}

/**
 * The body of an error of either API. A cause is told by its field, because a text may be reworded.
 * @typedef {object} Problem
 * @property {string} [detail]
 * @property {string} [message]
 * @property {number} [missing_founders]
 * @property {{ reason: string, too_few_replicas?: boolean }[]} [blockers]
 */

/**
 * @param {string} text
 * @returns {Problem} empty unless the text is JSON
 */
function problemOf(text) {
  try {
    return { ...JSON.parse(text) };
  } catch {
    return {};
  }
}

/** A response with a status of 300 or more. */
export class Rejection extends Error {
  /**
   * @param {string} request
   * @param {number} status
   * @param {string} text
   */
  constructor(request, status, text) {
    const { detail, message, blockers = [], missing_founders: missingFounders = 0 } = problemOf(text);
    const reasons = [detail ?? message ?? text, ...new Set(blockers.map(({ reason }) => reason))];
    super(`${request}: ${status} ${reasons.join("; ").slice(0, 2_000)}`);
    this.status = status;
    /** `can-stop` has failed for a group that cannot do without any voter. */
    this.hasTooFewReplicas = blockers.some((blocker) => blocker.too_few_replicas);
    /** The node that responded waits for further founders. */
    this.lacksFounders = missingFounders > 0;
  }
}

/** @param {unknown} error */
export function undefinedIfNotFound(error) {
  if (error instanceof Rejection && error.status === 404) return undefined;
  throw error;
}

/**
 * @param {{ method: string, url: string, tokenFile: string, caFile: string, type: string, body?: unknown }} _
 * @returns {Promise<unknown>}
 */
function call({ method, url, tokenFile, caFile, type, body }) {
  return new Promise((resolve, reject) => {
    const text = body === undefined ? "" : JSON.stringify(body);
    const headers = {
      authorization: `Bearer ${readFileSync(tokenFile, "utf8").trim()}`,
      ...(text === "" ? {} : { "content-type": type, "content-length": Buffer.byteLength(text) }),
    };
    const options = { method, headers, signal: AbortSignal.timeout(timeoutMs) };
    const request = url.startsWith("https:")
      ? https.request(url, { ...options, ca: readFileSync(caFile) })
      : http.request(url, options);
    request.on("error", reject).on("response", (response) => {
      const status = response.statusCode ?? 0;
      const parse = (/** @type {string[]} */ chunks) => {
        if (status >= 300) throw new Rejection(`${method} ${new URL(url).pathname}`, status, chunks.join(""));
        return JSON.parse(chunks.join("") || "{}");
      };
      response.setEncoding("utf8").toArray().then(parse).then(resolve, reject);
    });
    request.end(text);
  });
}

/**
 * @template T
 * @param {string} method
 * @param {string} group - such as `api/v1`
 * @param {string} path - below the pod's namespace
 * @param {unknown} [body]
 * @param {string} [patchType]
 * @returns {Promise<T>}
 */
export function kubernetes(method, group, path, body, patchType = "application/merge-patch+json") {
  const host = variable("KUBERNETES_SERVICE_HOST").replace(/^.*:.*$/, "[$&]");
  const server = `https://${host}:${variable("KUBERNETES_SERVICE_PORT")}`;
  const url = `${server}/${group}/namespaces/${variable("NAMESPACE")}/${path}`;
  const type = method === "PATCH" ? patchType : "application/json";
  const files = { tokenFile: `${account}/token`, caFile: `${account}/ca.crt` };
  return /** @type {Promise<T>} */ (call({ method, url, type, body, ...files }));
}

/** The pods that are tried. Each cluster has the first, and a replicated one all three. */
const entryPods = [0, 1, 2];

/**
 * @template T
 * @param {string} method
 * @param {string} path - below `/v1/admin/`
 * @param {unknown} [body]
 * @returns {Promise<T>}
 * @throws the first pod's error if none responds
 */
export async function admin(method, path, body) {
  const files = { tokenFile: "/etc/kvorum/auth/admin-token", caFile: "/etc/kvorum/tls/ca.crt" };
  const errors = [];
  for (const ordinal of entryPods) {
    const url = `${variable("NODE_URL").replace("*", `${ordinal}`)}/v1/admin/${path}`;
    try {
      return /** @type {T} */ (await call({ method, url, type: "application/json", body, ...files }));
    } catch (error) {
      if (error instanceof Rejection && error.status < 500) throw error;
      errors.push(error);
    }
  }
  throw errors[0];
}

/**
 * @template T
 * @param {string} path
 * @returns {Promise<T[]>} the items of all pages
 */
export async function adminList(path) {
  const items = [];
  for (let query = ""; ;) {
    /** @type {{ items: T[], cursor?: string | null }} */
    const page = await admin("GET", path + query);
    items.push(...page.items);
    if (!page.cursor) return items;
    query = `?cursor=${encodeURIComponent(page.cursor)}`;
  }
}
