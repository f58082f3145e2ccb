import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { type ApiType, describeSettings } from "#proto";
import { Problem } from "../../api/problem.ts";
import { authorise, authoriseLevel, fullPermissions } from "../../auth/access.ts";
import { acceptedCodings, negotiate } from "../../request/accept.ts";
import type { Exchange } from "../../server/exchange.ts";
import { readStaticFile } from "./static-file.ts";
import { type ClusterTop, topFor } from "./top.ts";

export interface ActivityQuery {
  /** Omits the samples up to this wall-clock time. */
  readonly afterMs: number;
  /** The name of one process. */
  readonly only?: string | undefined;
}

/** Collects from all processes of the cluster. Calls `done` within about 2 s, with what has arrived. */
export interface ClusterMonitor {
  /** @param done - receives undefined if `only` is unknown */
  activity(query: ActivityQuery, done: (activity: ApiType<"Activity"> | undefined) => void): void;
  slowRequests(done: (slow: ApiType<"SlowRequests">) => void): void;
  views(done: (views: ApiType<"Views">) => void): void;
  top(done: (top: ClusterTop) => void): void;
}

export interface DashboardOptions {
  readonly name: string;
  readonly version: string;
  /** Absent in the simulator. */
  readonly dashboard?: {
    /** Holds the built files, each as `NAME.br` and `NAME.gz`. */
    readonly folder: string;
    readonly monitor: ClusterMonitor;
  };
}

/** No inline script or style, no other origin, no framing, and no assignment of markup to the DOM. */
const policy = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join("; ");
const securityHead = `Content-Security-Policy: ${policy}\r\nX-Content-Type-Options: nosniff\r\nReferrer-Policy: no-referrer\r\n`;

const types: ReadonlyMap<string, string> = new Map([
  ["js", "text/javascript; charset=utf-8"],
  ["css", "text/css; charset=utf-8"],
  ["svg", "image/svg+xml"],
]);
/** Allows no separator and no `..`, so a request cannot leave the folder. */
const fileName = /^[\w-]{1,64}\.([a-z]+)$/;
const noStore = "Cache-Control: no-store\r\n";

/** The dashboard's files, read from disk for each request, and its API. All methods can throw `Problem`. */
export class DashboardHandlers {
  readonly #options: DashboardOptions;

  constructor(options: DashboardOptions) {
    this.#options = options;
  }

  /** Serves the page to a client that prefers HTML, and redirects any other to the documentation. */
  async start(exchange: Exchange): Promise<void> {
    exchange.query();
    const { dashboard, version } = this.#options;
    const vary = "Vary: Accept, Accept-Encoding\r\n";
    if (
      dashboard !== undefined &&
      negotiate(exchange.headers.accept, ["text/plain", "text/html"]) === "text/html"
    ) {
      const head = `Content-Type: text/html; charset=utf-8\r\nCache-Control: no-cache\r\n${vary}`;
      return await this.#send(exchange, "index.html", head);
    }
    const text = `Kvorum ${version}: see /docs, or /openapi.json for the OpenAPI document\n`;
    const head = `Location: /docs\r\nContent-Type: text/plain; charset=utf-8\r\n${noStore}${vary}`;
    exchange.respond(307, head, text);
  }

  /** A file's name has a hash of its content, so it can be cached forever. */
  async file(exchange: Exchange): Promise<void> {
    exchange.query();
    const name = exchange.target.captured["file"] ?? "";
    const type = types.get(fileName.exec(name)?.[1] ?? "");
    if (type === undefined) throw noSuchFile();
    const head = `Content-Type: ${type}\r\nCache-Control: max-age=31536000, immutable\r\nVary: Accept-Encoding\r\n`;
    await this.#send(exchange, `dashboard/${name}`, head);
  }

  /** Any valid token may ask, however restricted it is. */
  access(exchange: Exchange): void {
    exchange.query();
    const { scopes, attribution } = exchange.permissions;
    const grants = scopes.map(({ level, keyspace, prefix }) => ({
      role: level,
      ...(keyspace === undefined ? {} : { keyspace }),
      ...(prefix === undefined ? {} : { prefix: prefix.toString() }),
    }));
    const { role, ...first } = grants[0] ?? { role: "metrics" };
    const access: ApiType<"Access"> = {
      level: role,
      ...first,
      grants,
      ...(attribution === undefined ? {} : { name: attribution.by }),
      token_required: exchange.permissions !== fullPermissions,
      server: this.#options.name,
      version: this.#options.version,
    };
    exchange.json(200, noStore, access);
  }

  activity(exchange: Exchange): void {
    authorise(exchange.permissions, "read");
    const query = exchange.query();
    const afterMs = query.take("after") ?? 0;
    const only = query.take("node.activity");
    this.#monitorFor(exchange).activity({ afterMs, only }, (activity) => {
      if (activity !== undefined) exchange.json(200, noStore, activity);
      else exchange.fail(new Problem("not_found", `node ${JSON.stringify(only)} not found`));
    });
  }

  slowRequests(exchange: Exchange): void {
    authorise(exchange.permissions, "read");
    exchange.query();
    this.#monitorFor(exchange).slowRequests((slow) => exchange.json(200, noStore, slow));
  }

  settingDescriptions(exchange: Exchange): void {
    authorise(exchange.permissions, "read");
    exchange.query();
    const items: readonly ApiType<"SettingDescription">[] = describeSettings();
    exchange.json(200, noStore, { items, cursor: null });
  }

  views(exchange: Exchange): void {
    authorise(exchange.permissions, "read");
    exchange.query();
    this.#monitorFor(exchange).views((views) => exchange.json(200, noStore, views));
  }

  /**
   * The monitor waits for a dead node on purpose. The dashboard's polls would otherwise fill the slow log.
   */
  #monitorFor(exchange: Exchange): ClusterMonitor {
    exchange.isLongPoll = true;
    return this.#dashboard.monitor;
  }

  top(exchange: Exchange): void {
    authoriseLevel(exchange.permissions, "read");
    const rows = exchange.query().take("limit.top") ?? 10;
    this.#monitorFor(exchange).top((top) =>
      exchange.json(200, noStore, topFor(exchange.permissions, top, rows)),
    );
  }

  get #dashboard(): NonNullable<DashboardOptions["dashboard"]> {
    const { dashboard } = this.#options;
    if (dashboard === undefined) throw new Problem("not_found", "this server has no dashboard");
    return dashboard;
  }

  async #send(exchange: Exchange, name: string, head: string): Promise<void> {
    // Browsers list gzip first, but Brotli is smaller.
    const accepted = acceptedCodings(exchange, ["br", "gzip"]);
    const coding = accepted.includes("br") ? "br" : accepted[0];
    const path = join(this.#dashboard.folder, `${name}.${coding === "br" ? "br" : "gz"}`);
    const bytes = await readStaticFile(path).catch((error: NodeJS.ErrnoException) => {
      throw error.code === "ENOENT" ? noSuchFile() : error;
    });
    if (coding === undefined) exchange.respond(200, head + securityHead, gunzipSync(bytes));
    else exchange.respond(200, `${head}${securityHead}Content-Encoding: ${coding}\r\n`, bytes);
  }
}

function noSuchFile(): Problem {
  return new Problem("not_found", "this build of the dashboard has no such file");
}
