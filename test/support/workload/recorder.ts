/**
 * Makes calls to the data API and records them as a history for the linearizability checker. Each outcome is
 * recorded as the client saw it, so an unknown outcome stays unknown (R24).
 * @module
 */
import {
  type Call,
  type CallResponse,
  checkRegister,
  History,
  type HistoryCondition,
  isRead,
} from "#sim/checker";
import { type HttpClient, header, NoReply, problemOf, type Reply, revisionOf } from "../client/http.ts";

/** A call that is a single-key HTTP request. */
export type PlainCall = Exclude<Call, { kind: "increment" | "touch" | "transaction" }>;

export interface CallResult {
  readonly server: string;
  readonly call: Call;
  readonly key: string;
  readonly response: CallResponse;
  readonly startMs: number;
  readonly ms: number;
  /** The error code, or `none` if no response arrived. */
  readonly code: string | undefined;
  /** Why no response arrived. */
  readonly why: string | undefined;
  readonly reply: Reply | undefined;
}

export interface CallLimits {
  /** `?timeout=` */
  readonly serverMs?: number;
  /** How long the client waits. */
  readonly clientMs?: number;
}

export class Recorder {
  readonly history: History = new History();
  /** Responses that violate the API contract regardless of their order. */
  readonly violations: string[] = [];
  readonly shardOf: Map<string, number> = new Map();
  readonly #onResult: (result: CallResult) => void;
  #values = 0;

  constructor(onResult: (result: CallResult) => void = () => {}) {
    this.#onResult = onResult;
  }

  /** Returns a unique value, so that a read identifies the write that it saw. */
  newValue(): string {
    this.#values += 1;
    return `v${this.#values}`;
  }

  async call(
    client: HttpClient,
    clientName: string,
    key: string,
    call: PlainCall,
    { serverMs = 5000, clientMs = serverMs + 10_000 }: CallLimits = {},
  ): Promise<CallResult> {
    const startMs = performance.now();
    const operation = this.history.begin(clientName, key, call, startMs);
    const { method, query, headers, body } = requestOf(call);
    const path = `/v1/kv/${encodeURIComponent(key)}?timeout=${serverMs}ms${query}`;
    const options = { headers, timeoutMs: clientMs, ...(body === undefined ? {} : { body }) };
    let reply: Reply | undefined;
    let response: CallResponse;
    let code: string | undefined;
    let why: string | undefined;
    try {
      reply = await client.call(method, path, options);
      response = this.#responseOf(call, reply);
      if (reply.status >= 400) code = header(reply, "kvorum-code");
      const shard = Number(header(reply, "kvorum-shard"));
      if (shard > 0) this.shardOf.set(key, shard);
    } catch (error) {
      if (!(error instanceof NoReply)) throw error;
      code = "none";
      why = error.message;
      if (isRead(call)) response = { kind: "noResponse" };
      else response = { kind: error.neverSent ? "notApplied" : "unknown" };
    }
    const endMs = performance.now();
    this.history.end(operation, response, endMs);
    const result = {
      server: client.name,
      call,
      key,
      response,
      startMs,
      ms: endMs - startMs,
      code,
      why,
      reply,
    };
    this.#onResult(result);
    return result;
  }

  #responseOf(call: Call, reply: Reply): CallResponse {
    const { status } = reply;
    if (isRead(call)) {
      const staleness = header(reply, "kvorum-staleness-ms");
      const stalenessMs = staleness === undefined ? {} : { stalenessMs: Number(staleness) };
      if (status === 200) {
        return { kind: "found", revision: revisionOf(reply), value: reply.body.toString(), ...stalenessMs };
      }
      if (status === 404 && header(reply, "kvorum-code") === "not_found")
        return { kind: "absent", ...stalenessMs };
      this.#checkFailure(call, reply);
      return { kind: "noResponse" };
    }
    if (status === 200) {
      const result = JSON.parse(reply.body.toString());
      if (call.kind === "delete")
        return { kind: "deleted", deleted: result.deleted, revision: result.revision };
      return { kind: "put", revision: result.revision };
    }
    if (status === 412) return { kind: "conditionFailed", revision: revisionOf(reply) };
    this.#checkFailure(call, reply);
    return { kind: problemOf(reply)?.outcome === "not_applied" ? "notApplied" : "unknown" };
  }

  /**
   * Only the errors of an unavailable or overloaded cluster are allowed, and a failed write must state its
   * outcome.
   */
  #checkFailure(call: Call, reply: Reply): void {
    const problem = problemOf(reply);
    const what = `${call.kind}: ${reply.status} ${reply.body.toString().slice(0, 300)}`;
    if (problem === undefined || !["unavailable", "timeout", "too_busy"].includes(problem.code)) {
      this.violations.push(`unexpected response to ${what}`);
    } else if (!isRead(call) && problem.outcome !== "not_applied" && problem.outcome !== "unknown") {
      this.violations.push(`a failed write without its outcome: ${what}`);
    } else if (problem.code === "timeout" && !isRead(call) && problem.outcome !== "unknown") {
      this.violations.push(`a timeout whose outcome is known: ${what}`);
    }
  }

  /** Reads every key through every server, so that the final state becomes part of the history. */
  async readAll(clients: readonly HttpClient[]): Promise<void> {
    for (const key of this.history.registers) {
      await Promise.all(
        clients.map(async (client) => {
          const result = await this.call(client, `final read through ${client.name}`, key, { kind: "get" });
          if (result.response.kind !== "noResponse") return;
          const why = result.reply === undefined ? "no response" : result.reply.body.toString();
          this.violations.push(`the final read of ${key} through ${client.name} failed: ${why}`);
        }),
      );
    }
  }

  /** Checks the history. Returns an empty list if it is linearizable and every response kept the contract. */
  verdict(): readonly string[] {
    const violations = [...this.violations];
    for (const key of this.history.registers) {
      const verdict = checkRegister(this.history.of(key));
      if (verdict.ok) continue;
      const lines = verdict.around.map((line) => `\n  ${line}`).join("");
      violations.push(
        `${key}: ${verdict.undecided ? "undecided" : "not linearizable"}: ${verdict.why}${lines}`,
      );
    }
    return violations;
  }

  /** The size of the history, for the output of a test. */
  get summary(): string {
    return `${this.history.operations.length} calls checked, ${this.acknowledged} writes acknowledged`;
  }

  /** Writes that were acknowledged. */
  get acknowledged(): number {
    return this.history.operations.filter(
      ({ response }) => response?.kind === "put" || response?.kind === "deleted",
    ).length;
  }
}

interface Request {
  readonly method: string;
  readonly query: string;
  readonly headers: Record<string, string>;
  readonly body?: string;
}

function requestOf(call: PlainCall): Request {
  switch (call.kind) {
    case "put":
      return { method: "PUT", query: "", headers: conditionHeaders(call.condition), body: call.value };
    case "delete":
      return { method: "DELETE", query: "", headers: conditionHeaders(call.condition) };
    case "get":
      return { method: "GET", query: "", headers: {} };
    case "leaderGet":
      return { method: "GET", query: "&consistency=leader", headers: {} };
    default: {
      const floor = call.minRevision === undefined ? "" : `&min_revision=${call.minRevision}`;
      return { method: "GET", query: `&consistency=stale${floor}`, headers: {} };
    }
  }
}

function conditionHeaders(condition: HistoryCondition | undefined): Record<string, string> {
  const list = (tags: "any" | readonly number[]): string =>
    tags === "any" ? "*" : tags.map((revision) => `"${revision}"`).join(", ");
  return {
    ...(condition?.match === undefined ? {} : { "if-match": list(condition.match) }),
    ...(condition?.noneMatch === undefined ? {} : { "if-none-match": list(condition.noneMatch) }),
  };
}
