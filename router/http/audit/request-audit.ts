import type { IncomingHttpHeaders } from "node:http";
import { type Code, isAttributionText, type Outcome } from "#proto";
import {
  type AuditActor,
  type AuditEvent,
  type AuditFields,
  type AuditLog,
  type AuditResult,
  type AuditTrail,
  auditTarget,
} from "#router/routing";
import { type Permissions, scopesFor } from "../auth/access.ts";

/** The parts of an exchange that its record needs. */
interface AuditedExchange {
  readonly permissions: Permissions;
  readonly address: string | undefined;
  readonly headers: IncomingHttpHeaders;
  failWith(error: unknown): void;
}

/** What a request does, in the terms of the audit log. */
export interface AuditSubject {
  readonly type: "admin" | "data";
  readonly protocol: "http" | "consul" | "legacy";
  readonly operation: string;
  /** @param body - of an admin request that has reached its handler */
  readonly fields: (body?: unknown) => AuditFields;
  /**
   * How requests with the same fields and action share a record: a `page` follows the cursor of the one
   * before, and each `part` joins the earlier ones.
   */
  readonly series?: "first page" | "page" | "part";
}

/** What a handler reports of its work. */
export interface AuditNote {
  /** The keys that it has changed. They are added up. */
  readonly count?: number | undefined;
  readonly action?: string | undefined;
  /** The response has a cursor. */
  readonly isPartial?: boolean;
  /** An earlier request has made the change, although the response is an error. */
  readonly isReplay?: boolean;
}

/** @param address - the peer's address, as its socket has it */
export function actorOf(
  { principal }: Permissions,
  address: string | undefined,
  protocol: string,
): AuditActor {
  return { by: principal.name, address: plainAddress(address), protocol };
}

/** A dual-stack listener sees an IPv4 client under a mapped address. */
export function plainAddress(address = ""): string {
  return address.replace(/^::ffff:(?=\d+\.)/, "");
}

export function resultOfFailure(code: string, outcome: Outcome | undefined): AuditResult {
  return { outcome: outcome === "unknown" ? "unknown" : "failed", code };
}

const replayed: AuditResult = { outcome: "ok", code: "replayed" };

/** The result of all requests of a restore. A success must not hide a failure, nor a failure the changes. */
function joined(earlier: AuditTrail["entry"], latest: AuditResult): AuditResult {
  if (earlier.outcome === "started") return latest;
  const hasFailed = latest.outcome !== "ok";
  if (earlier.outcome === "ok" && !hasFailed)
    return { ...latest, code: earlier.code === latest.code ? latest.code : undefined };
  const outcomes = [earlier.outcome, latest.outcome];
  const outcome = outcomes.some((one) => one === "ok" || one === "partial")
    ? "partial"
    : outcomes.includes("unknown")
      ? "unknown"
      : "failed";
  return { ...latest, outcome, code: hasFailed ? latest.code : earlier.code };
}

/**
 * The audit record of one HTTP request (R84). A request starts its record only after it was authorised, so a
 * token can add no record of a type that it has no permission for.
 */
export class RequestAudit {
  readonly #log: AuditLog;
  readonly #exchange: AuditedExchange;
  readonly #subject: AuditSubject;
  #trail: AuditTrail | undefined;
  #note: AuditNote = {};
  #failure: AuditResult | undefined;

  constructor(log: AuditLog, exchange: AuditedExchange, subject: AuditSubject) {
    this.#log = log;
    this.#exchange = exchange;
    this.#subject = subject;
  }

  /** The `audit` of the admin request that makes the change. */
  get ifApplied(): ReturnType<AuditLog["ifApplied"]> | undefined {
    return this.#trail && this.#log.ifApplied(this.#trail);
  }

  /**
   * Starts the record. A handler calls it after its checks and before its first write.
   * @param resume - runs the handler again, or the rest of it; what it throws becomes the response
   * @returns true if the handler must return and leave the work to `resume`
   */
  holds(resume: () => void, body?: unknown): boolean {
    if (this.#trail !== undefined) return false;
    this.#log.whenStored(this.#begin(body), () => this.#resume(resume));
    return true;
  }

  /**
   * Like `holds`, for a handler that reads before its first write, and does so while the record is committed.
   * @returns a function that calls back once the handler may write
   */
  start(): (resume: () => void) => void {
    const waiting: (() => void)[] = [];
    let mayWrite = false;
    this.#log.whenStored(this.#trail ?? this.#begin(), () => {
      mayWrite = true;
      for (const resume of waiting) this.#resume(resume);
    });
    return (resume) => (mayWrite ? resume() : void waiting.push(resume));
  }

  /** A handler's error must not reach the log, which resumes many requests together. */
  #resume(resume: () => void): void {
    try {
      resume();
    } catch (error) {
      this.#exchange.failWith(error);
    }
  }

  #begin(body?: unknown): AuditTrail {
    const event = this.#eventOf(body);
    const { series } = this.#subject;
    const name = series && `${event.operation} ${event.action} ${event.target}`;
    this.#trail = this.#log.begin(event, name, series === "page" || series === "part");
    return this.#trail;
  }

  /** Like `holds`, for any route, before its handler. Admin handlers thus need no code for the audit log. */
  holdsAdminChange(resume: () => void, body: unknown): boolean {
    return this.#isAdminChange && this.holds(resume, body);
  }

  note(note: AuditNote): void {
    const count = note.count === undefined ? this.#note.count : (this.#note.count ?? 0) + note.count;
    this.#note = { ...this.#note, ...note, count };
  }

  /** Reports that the request, or a part of it, has failed. An unknown outcome takes precedence. */
  failed(code: Code, outcome: Outcome | undefined): void {
    if (this.#failure?.outcome !== "unknown") this.#failure = resultOfFailure(code, outcome);
  }

  /** Ends the record. Called once, with the head of the response. */
  responded(status: number, head: string): void {
    const { count, action, isPartial = false, isReplay = false } = this.#note;
    const code = head.includes("Idempotent-Replay: true") ? "replayed" : undefined;
    const outcome = status >= 400 ? "failed" : isPartial ? "partial" : "ok";
    const result = { ...(isReplay ? replayed : (this.#failure ?? { outcome, code })), count, action };
    if (this.#trail !== undefined) {
      const { type, series } = this.#subject;
      const whole = type === "data" && series === "part" ? joined(this.#trail.entry, result) : result;
      this.#log.end(this.#trail, whole, isPartial || series === "part");
    } else if (result.code === "forbidden") {
      const { by, address, protocol, operation, target } = this.#eventOf();
      this.#log.deny({ by, address, protocol }, operation, target);
    } else if (this.#isAdminChange || (this.#subject.type === "admin" && status < 400))
      this.#log.record(this.#eventOf(), result);
  }

  get #isAdminChange(): boolean {
    const scopes = scopesFor(this.#exchange.permissions, "admin");
    return this.#subject.type === "admin" && scopes.some(({ prefix }) => prefix === undefined);
  }

  #eventOf(body?: unknown): AuditEvent {
    const { permissions, address, headers } = this.#exchange;
    const { type, protocol, operation, fields } = this.#subject;
    const action = headers["kvorum-action"];
    return {
      ...actorOf(permissions, address, protocol),
      type,
      operation,
      target: auditTarget(fields(body)),
      ...(type === "data" &&
        typeof action === "string" &&
        action !== "" &&
        isAttributionText(action) && { action }),
    };
  }
}
