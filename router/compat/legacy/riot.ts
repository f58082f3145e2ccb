/** `/riot` and its buckets. @module */
import { type Guard, noBytes, prefixEnd, type Step } from "#proto";
import {
  authoriseRange,
  decodeText,
  fieldValue,
  jsonOfBytes,
  Problem,
  readContentType,
  sandboxHead,
  servedHead,
  textIn,
} from "#router/http";
import { isMissingKeyspace, writeWhereMissing } from "../keyspaces.ts";
import type { FormRequest, FormRoute } from "../service.ts";

/** `/riot?key=a`: values as they are, in the keyspace `default`. */
export const riotValue: FormRoute = {
  paths: ["/riot"],
  GET: async (request) => {
    const { exchange, calls } = request;
    const found = await request.read("default", request.keyParameter());
    if (found === undefined) return exchange.json(404, "", { errCode: 40004, msg: "not found" });
    const { value, contentType } = found.stored;
    const head = `${servedHead(found, calls.nodeName)}${sandboxHead}Content-Type: ${fieldValue(contentType)}\r\n`;
    exchange.answer(200, head, value);
  },
  POST: async (request) => {
    const { exchange, body } = request;
    const contentType = readContentType(exchange);
    await request.write("default", { kind: "put", key: request.keyParameter(), value: body, contentType });
    exchange.answer(200, "", "");
  },
  DELETE: async (request) => {
    await request.write("default", { kind: "delete", key: request.keyParameter() });
    request.exchange.answer(200, "", "");
  },
};

const keyspace = "riot";
const missing = { ret: 4 };

/** `/riot/bucket`, whose body is a name. */
export const riotBuckets: FormRoute = {
  paths: ["/riot/bucket", "/riot/bucket/"],
  POST: async (request) => {
    const name = textIn(request.body);
    if (!name) throw new Problem("bad_request", "the body must be the bucket name in UTF-8");
    const key = markerOf(name);
    const marker: Step = { kind: "put", key, value: noBytes, contentType: "text/plain" };
    request.check(keyspace, marker);
    await writeWhereMissing(request, { name: keyspace }, () => request.calls.write(keyspace, marker));
    request.exchange.json(200, "", { ret: 0 });
  },
};

/** `/riot/bucket/{bucket}` */
export const riotBucket: FormRoute = {
  paths: ["/riot/bucket/:bucket"],
  GET: async (request) => {
    const name = bucketOf(request);
    const found = await inBuckets(() => request.read(keyspace, markerOf(name)));
    answer(request, found === undefined ? undefined : { data: name });
  },
  DELETE: async (request) => {
    const name = bucketOf(request);
    const marker: Step = { kind: "delete", key: markerOf(name) };
    const start = keyIn(name, noBytes);
    const range = { start, end: prefixEnd(start) ?? noBytes };
    request.check(keyspace, marker);
    authoriseRange(request.grantIn(keyspace), "write", range);
    const deleted = await inBuckets(async () => {
      // Without its marker nothing more is written into it. Who is told that keys are left may delete it again.
      const outcome = await request.calls.write(keyspace, marker);
      const keys = await request.calls.deleteRange({ keyspace, range });
      return keys > 0 || (outcome.kind === "deleted" && outcome.deleted) ? {} : undefined;
    });
    answer(request, deleted);
  },
};

/** `/riot/bucket/{bucket}/key/{key}` */
export const riotBucketKey: FormRoute = {
  paths: ["/riot/bucket/:bucket/key/*"],
  GET: async (request) => {
    const key = keyIn(bucketOf(request), request.key());
    const consistency = request.parameters.text("qs") === "0" ? "stale" : "linearizable";
    const found = await inBuckets(() => request.read(keyspace, key, consistency));
    answer(request, found === undefined ? undefined : { data: jsonOfBytes(found.stored.value) });
  },
  POST: async (request) => {
    const contentType = readContentType(request.exchange);
    const key = keyIn(bucketOf(request), request.key());
    await writeIn(request, { kind: "put", key, value: request.body, contentType }, []);
  },
  DELETE: async (request) => {
    const key = keyIn(bucketOf(request), request.key());
    await writeIn(request, { kind: "delete", key }, [{ kind: "exists", key, exists: true }]);
  },
};

/** Only where the bucket is there, which one shard knows: a bucket's keys are all in one. */
async function writeIn(request: FormRequest, step: Step, guards: readonly Guard[]): Promise<void> {
  request.check(keyspace, step);
  const marker: Guard = { kind: "exists", key: markerOf(bucketOf(request)), exists: true };
  const program = { guards: [marker, ...guards], steps: [step], otherwise: [] };
  const done = await inBuckets(async () => {
    const { succeeded } = await request.calls.run({ keyspace, program });
    return succeeded ? {} : undefined;
  });
  answer(request, done);
}

/** Before the first bucket there is no keyspace either. */
async function inBuckets<Result>(ask: () => Promise<Result>): Promise<Result | undefined> {
  try {
    return await ask();
  } catch (error) {
    if (isMissingKeyspace(error)) return undefined;
    throw error;
  }
}

function answer({ exchange }: FormRequest, result: object | undefined): void {
  if (result === undefined) exchange.json(404, "", missing);
  else exchange.json(200, "", { ...result, ret: 0 });
}

/** @throws Problem */
function bucketOf(request: FormRequest): string {
  const name = decodeText(request.exchange.target.captured["bucket"] ?? "");
  if (name !== undefined) return name;
  throw new Problem("bad_request", "the bucket name must be percent-encoded UTF-8");
}

/** Its braces have the bucket and all its keys share a shard. */
function markerOf(bucket: string): Uint8Array {
  return Buffer.from(`{${encodeURIComponent(bucket)}}`);
}

function keyIn(bucket: string, key: Uint8Array): Uint8Array {
  return Buffer.concat([markerOf(bucket), Buffer.from("/"), key]);
}
