import { type AdminRequest, adminMethodsOf } from "#client/admin";
import type { Context } from "../command.ts";
import { type Api, openApi, parseResponse } from "./api.ts";
import { asDocument, type Document, fetchAll } from "./documents.ts";
import { queryOf } from "./request.ts";

type Methods = ReturnType<typeof adminMethodsOf>;

/** The server checks a shard's id as the user has typed it, and an unset flag leaves its field undefined. */
type Given<Arguments> = {
  [At in keyof Arguments]: Arguments[At] extends number ? string : Unset<Arguments[At]>;
};
type Unset<Fields> = { readonly [Name in keyof Fields]: Fields[Name] | undefined };

/** The client's admin methods. */
export type Admin = {
  readonly [Name in keyof Methods]: (...given: Given<Parameters<Methods[Name]>>) => ReturnType<Methods[Name]>;
};

/** Each call has a `--timeout` of its own, and throws a CommandError with the exit code of its failure. */
export function openAdmin(context: Pick<Context, "values" | "io">): Admin {
  return adminMethodsOf((request) => send(openApi(context), request)) as unknown as Admin;
}

async function send(api: Api, request: AdminRequest): Promise<unknown> {
  const { method, path, isList } = request;
  const query = queryOf(request.query);
  if (isList) return fetchAll(api, path, query);
  if (method === "GET") return asDocument(await api.json({ method, path, query }));
  return sendChange(api, request);
}

/** Every change has an idempotency key, so that it is applied at most once and a retry gets its result. */
async function sendChange(api: Api, { method, path, query, body = {} }: AdminRequest): Promise<Document> {
  const fields = JSON.stringify(body);
  const content = fields === "{}" ? {} : { headers: { "content-type": "application/json" }, body: fields };
  const reply = await api.call({ method, path, query: queryOf(query), once: true, ...content });
  const text = new TextDecoder().decode(reply.body);
  return text === "" ? {} : asDocument(parseResponse(text));
}
