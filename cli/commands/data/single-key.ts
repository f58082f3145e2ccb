import { partsHeaders, type Reply } from "#client/requests";
import { openApi } from "../../api/api.ts";
import { asDocument, print } from "../../api/documents.ts";
import { durationOf, freshness, resourceOf } from "../../api/keys.ts";
import { Pager } from "../../api/pager.ts";
import type { Request } from "../../api/request.ts";
import { contentType, idempotencyId, ifAbsent, ifRevision, json, lease, ttl } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { exitCodes } from "../../exit-codes.ts";
import { resultText } from "../../output/values.ts";
import { readValue } from "./input.ts";
import { finishPurge } from "./key-purge.ts";

/** `kvorum get KEY` */
export const get: Run = async (context) => {
  const { values, args, io } = context;
  const { path, query } = resourceOf(context, args[0]);
  const api = openApi(context);
  const reply = await api.call({
    method: "GET",
    path,
    query: { ...query, ...(await freshness(context, api)) },
  });
  if (values.get(json, false)) io.out(`${JSON.stringify(itemOf(args[0] ?? "", reply))}\n`);
  else {
    io.out(reply.body);
    if (io.outIsTerminal) io.out("\n");
  }
  return exitCodes.ok;
};

/** `kvorum put KEY [VALUE]` */
export const put: Run = async (context) => {
  const type = context.values.get(contentType);
  const body = await readValue(context, context.args[1]);
  return write(context, {
    method: "PUT",
    query: { lease: context.values.get(lease) },
    body,
    ...(type === undefined ? {} : { headers: { "content-type": type } }),
  });
};

/** `kvorum del KEY`. Deleting an absent key succeeds. */
export async function deleteKey(context: Context, purges: boolean): Promise<number> {
  if (!purges) return await write(context, { method: "DELETE" });
  // `kvorum get` shares this file, and must start without the display's modules.
  const { showingProgress } = await import("../../output/key-progress.ts");
  const pager = new Pager(context);
  const result = await showingProgress(context, async (shared, progress) => {
    progress.start("purged", 0, "page");
    const request = { method: "DELETE", query: { purge: "true" }, headers: partsHeaders } as const;
    const { cursor, ...deleted } = await send(shared, request);
    await finishPurge(shared, cursor, pager, progress);
    return deleted;
  });
  return print(context, result, () => `${resultText(result)}\n`);
}

/** `kvorum incr KEY [N]` */
export const incr: Run = (context) => {
  const by = context.args[1] ?? "1";
  if (!/^[+-]?\d+$/.test(by) || !Number.isSafeInteger(Number(by)))
    throw new UsageError(`incr: expected an integer, got ${JSON.stringify(by)}`);
  return write(context, { method: "POST", query: { increment: String(Number(by)) } });
};

/** `kvorum touch KEY --ttl TIME` */
export const touch: Run = (context) => {
  if (context.values.get(ttl) === undefined) throw new UsageError("touch: --ttl is required");
  return write(context, { method: "POST", query: { touch: "true" } });
};

async function write(context: Context, change: Omit<Request, "path">): Promise<number> {
  const result = await send(context, change);
  return print(context, result, () => `${resultText(result)}\n`);
}

/** Sends a write to one key, with the TTL, condition and idempotency key from the flags. */
async function send(context: Context, change: Omit<Request, "path">): Promise<ReturnType<typeof asDocument>> {
  const { path, query } = resourceOf(context, context.args[0]);
  return asDocument(
    await openApi(context).json({
      ...change,
      once: true,
      idempotencyKey: context.values.get(idempotencyId),
      path,
      query: { ...query, ...change.query, ttl: durationOf(context.values.get(ttl)) },
      headers: { ...change.headers, ...conditionsOf(context) },
    }),
  );
}

function conditionsOf({ values }: Context): Readonly<Record<string, string>> {
  const revision = values.get(ifRevision);
  const absent = values.get(ifAbsent, false) || revision === 0;
  if (absent && revision !== undefined && revision !== 0) {
    throw new UsageError("--if-absent and --if-revision are mutually exclusive");
  }
  if (absent) return { "if-none-match": "*" };
  return revision === undefined ? {} : { "if-match": `"${revision}"` };
}

/** The response as a row, as `scan --json` prints it: text if the value is UTF-8, otherwise base64. */
function itemOf(key: string, reply: Reply): object {
  const expires = reply.headers.get("kvorum-expires");
  const leaseId = reply.headers.get("kvorum-lease");
  return {
    key,
    value: textOrBase64(reply.body),
    revision: Number(/\d+/.exec(reply.headers.get("etag") ?? "")?.[0] ?? Number.NaN),
    content_type: reply.headers.get("content-type") ?? undefined,
    ...(expires === null ? {} : { expires }),
    ...(leaseId === null ? {} : { lease: leaseId }),
  };
}

function textOrBase64(bytes: Uint8Array): string | { readonly base64: string } {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return { base64: Buffer.from(bytes).toString("base64") };
  }
}
