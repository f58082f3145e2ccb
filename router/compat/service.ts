import type { FastifyInstance } from "fastify";
import { type Consistency, noBytes, type Step } from "#proto";
import {
  addRoute,
  authorise,
  type Behind,
  checkKey,
  checkStep,
  decodeBytes,
  type Grant,
  grantWithin,
  Problem,
  type ServerExchange,
  type Service,
} from "#router/http";
import type { ReadOutcome, StepOutcome } from "#router/routing";
import { Parameters } from "./parameters.ts";
import { Calls, type Succeeded } from "./router-calls.ts";

/** One request of another system's form. */
export class FormRequest {
  readonly exchange: ServerExchange;
  readonly body: Uint8Array;
  readonly behind: Behind;
  readonly parameters: Parameters;
  readonly calls: Calls;

  /** @throws Problem bad_parameter */
  constructor(exchange: ServerExchange, body: Uint8Array, behind: Behind) {
    this.exchange = exchange;
    this.body = body;
    this.behind = behind;
    this.parameters = new Parameters(exchange.target.query);
    exchange.timeoutMs = this.parameters.timeoutMs;
    this.calls = new Calls(behind, this.parameters.timeoutMs);
  }

  /** A part of the path, decoded; empty where there is none. @throws Problem bad_request */
  captured(name: string): Uint8Array {
    const bytes = decodeBytes(this.exchange.target.captured[name] ?? "");
    if (bytes !== undefined) return bytes;
    throw new Problem("bad_request", "invalid path: % must be followed by two hex digits");
  }

  /** The path's part `key`. @throws Problem */
  key(): Uint8Array {
    return checked(this.captured("key"));
  }

  /** The parameter `key`. @throws Problem */
  keyParameter(): Uint8Array {
    return checked(this.parameters.bytes("key") ?? noBytes);
  }

  /** What the client may do with keys of `keyspace`. @throws Problem forbidden */
  grantIn(keyspace: string): Grant {
    return grantWithin(this.exchange.grant, keyspace);
  }

  /** Whether all of it may be done. @throws Problem */
  check(keyspace: string, ...steps: readonly Step[]): void {
    const rules = { grant: this.grantIn(keyspace), valueBytesMax: this.behind.limits().maxValueBytes };
    for (const step of steps) checkStep(step, rules);
  }

  /** One write on its own. @throws Problem */
  async write(keyspace: string, step: Step): Promise<Succeeded<StepOutcome>> {
    this.check(keyspace, step);
    return await this.calls.write(keyspace, step);
  }

  /** @returns undefined: the key is absent @throws Problem */
  async read(
    keyspace: string,
    key: Uint8Array,
    consistency: Consistency = "linearizable",
  ): Promise<Extract<ReadOutcome, { kind: "found" }> | undefined> {
    authorise(this.grantIn(keyspace), "read", key);
    const outcome = await this.calls.read({ keyspace, key, consistency });
    return outcome.kind === "found" ? outcome : undefined;
  }
}

function checked(key: Uint8Array): Uint8Array {
  checkKey(key);
  return key;
}

type Method = "GET" | "PUT" | "POST" | "DELETE";

/** One path of a form, by its methods. */
export interface FormRoute
  extends Readonly<Partial<Record<Method, (request: FormRequest) => void | Promise<void>>>> {
  /** In fastify's syntax. A final `*` is captured as `key`. */
  readonly paths: readonly string[];
}

/** Serves what a table of routes says. Their names are those under which requests are counted. */
export class FormService implements Service {
  readonly #routes: ReadonlyMap<string, FormRoute>;
  readonly #behind: Behind;

  constructor(routes: Readonly<Record<string, FormRoute>>, behind: Behind) {
    this.#routes = new Map(Object.entries(routes));
    this.#behind = behind;
  }

  register(app: FastifyInstance): void {
    for (const [form, route] of this.#routes) {
      addRoute<Uint8Array>(
        app,
        { name: undefined, form, paths: route.paths, methods: methodsOf(route) },
        (method) => {
          const handler = route[(method === "HEAD" ? "GET" : method) as Method];
          return {
            serve: (exchange, body) =>
              this.serve(async () => await handler?.(new FormRequest(exchange, body, this.#behind))),
          };
        },
      );
    }
  }

  /** Runs the handler of one request. A subclass can override this to add a policy for all its routes. */
  protected serve(handle: () => Promise<void>): Promise<void> {
    return handle();
  }
}

function methodsOf(route: FormRoute): readonly string[] {
  const methods = (["GET", "PUT", "POST", "DELETE"] as const).filter((method) => route[method] !== undefined);
  return methods.flatMap((method) => (method === "GET" ? ["GET", "HEAD"] : method));
}
