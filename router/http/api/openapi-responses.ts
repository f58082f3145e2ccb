import { apiSchemas, type Code, errorCodes, type SchemaName } from "#proto";
import { commonCodes } from "./codes.ts";
import { contentOf, isList, itemOf, type Json, ref } from "./openapi-parts.ts";
import type { AnswerBody } from "./operation.ts";
import type { AnswerHeader } from "./parameters.ts";

/** What comes with a body, besides what comes with all. */
const headersOf: Readonly<Partial<Record<SchemaName, readonly AnswerHeader[]>>> = {
  Value: ["ETag", "Kvorum-Expires", "Kvorum-Staleness-Ms"],
  ScannedItem: ["Kvorum-Staleness-Ms", "Kvorum-Shard-Count"],
  Written: ["ETag", "Idempotent-Replay"],
  Deleted: ["Idempotent-Replay"],
  Counted: ["ETag", "Idempotent-Replay"],
  BatchResults: ["Idempotent-Replay", "Kvorum-Shard-Count"],
  TransactionResults: ["Idempotent-Replay"],
  Begun: ["Location", "Idempotent-Replay"],
  Plan: ["Location", "Idempotent-Replay"],
};

/** The answers in a document: those that are alike stand there once, and operations refer to them. */
export class Responses {
  readonly #found: Record<string, Json> = {};

  get all(): Json {
    return this.#found;
  }

  /** @param answer - null: without a body */
  answer(answer: AnswerBody | readonly AnswerBody[] | null, formats: readonly string[] | undefined): Json {
    const bodies = answer === null ? [] : [answer].flat();
    const [first] = bodies;
    const headers = first === undefined ? (["ETag"] as const) : (headersOf[itemOf(first)] ?? []);
    return this.#add(bodies.map((body) => body.replace("[]", ".page")).join(".") || "Unchanged", {
      description: bodies.map(describe).join("; or ") || "The key's revision matches If-None-Match",
      headers: headerRefs(
        "Kvorum-Request-Id",
        "Kvorum-Served-By",
        "Kvorum-Shard",
        "Server-Timing",
        ...headers,
      ),
      ...(first === undefined ? {} : { content: contentOf(bodies, formats) }),
    });
  }

  /** Errors by status; `default` stands for those that everything may end in. */
  refusals(codes: ReadonlySet<Code>): Json {
    const own = [...codes].filter((code) => !commonCodes.includes(code)).sort();
    const statuses = new Set(own.map((code) => errorCodes[code].status));
    const refs = [...statuses].map((status) => [
      status,
      this.#refusal(own.filter((code) => errorCodes[code].status === status)),
    ]);
    return { ...Object.fromEntries(refs), default: this.#refusal(commonCodes) };
  }

  #refusal(codes: readonly Code[]): Json {
    return this.#add(codes === commonCodes ? "default" : codes.join("."), {
      description: `\`${codes.join("`, `")}\``,
      headers: headerRefs("Kvorum-Code", "Retry-After"),
      content: { "application/problem+json": { schema: ref("schemas", "Problem") } },
    });
  }

  #add(name: string, response: Json): Json {
    this.#found[name] = response;
    return ref("responses", name);
  }
}

function describe(body: AnswerBody): string {
  const { description } = apiSchemas[itemOf(body)] as { readonly description?: string };
  return isList(body) ? `A page of items. ${description}` : `${description}`;
}

function headerRefs(...names: readonly AnswerHeader[]): Json {
  return Object.fromEntries(names.map((name) => [name, ref("headers", name)]));
}
