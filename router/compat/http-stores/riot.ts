/**
 * The API of riot: plain values and buckets.
 * @module
 */
import { emptyTxn, noBytes, prefixEnd, type TxnCompare, type TxnOp } from "#proto";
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
import { ensureKeyspace, isMissingKeyspace } from "../keyspaces.ts";
import type { CompatRequest, CompatRoute } from "../service.ts";

/** `/riot?key=a`: raw values in the keyspace `default`. */
export const riotValue: CompatRoute = {
  paths: ["/riot"],
  GET: async (request) => {
    const { exchange, calls } = request;
    const found = await request.read("default", request.keyParameter());
    if (found === undefined) return exchange.json(404, "", { errCode: 40004, msg: "not found" });
    const { value, contentType } = found.stored;
    const head = `${servedHead(found, calls.nodeName)}${sandboxHead}Content-Type: ${fieldValue(contentType)}\r\n`;
    exchange.respond(200, head, value);
  },
  POST: async (request) => {
    const { exchange, body } = request;
    const contentType = readContentType(exchange);
    await request.write("default", { kind: "put", key: request.keyParameter(), value: body, contentType });
    exchange.respond(200, "", "");
  },
  DELETE: async (request) => {
    await request.write("default", { kind: "delete", key: request.keyParameter() });
    request.exchange.respond(200, "", "");
  },
};

const keyspace = "riot";
const missing = { ret: 4 };

/** `/riot/bucket`: creates the bucket that the body names. */
export const riotBuckets: CompatRoute = {
  paths: ["/riot/bucket", "/riot/bucket/"],
  POST: async (request) => {
    const name = textIn(request.body);
    if (!name) throw new Problem("bad_request", "the body must be the bucket name in UTF-8");
    const key = markerOf(name);
    const marker: TxnOp = { kind: "put", key, value: noBytes, contentType: "text/plain" };
    request.check(keyspace, marker);
    const write = (): Promise<unknown> => request.calls.write(keyspace, marker);
    if ((await inBuckets(write)) === undefined) {
      await ensureKeyspace(request.backend, { name: keyspace }, request.calls.leftMs);
      await write();
    }
    request.exchange.json(200, "", { ret: 0 });
  },
};

/** `/riot/bucket/{bucket}` */
export const riotBucket: CompatRoute = {
  paths: ["/riot/bucket/:bucket"],
  GET: async (request) => {
    const name = bucketOf(request);
    const found = await inBuckets(() => request.read(keyspace, markerOf(name)));
    respond(request, found === undefined ? undefined : { data: name });
  },
  DELETE: async (request) => {
    const name = bucketOf(request);
    const marker: TxnOp = { kind: "delete", key: markerOf(name) };
    const start = keyIn(name, noBytes);
    const range = { start, end: prefixEnd(start) ?? noBytes };
    await request.auditRangeDelete("legacy", Object.entries({ keyspace, bucket: name }), () => {
      request.check(keyspace, marker);
      authoriseRange(request.permissionsIn(keyspace), "write", range);
    });
    const deleted = await inBuckets(async () => {
      // Deleting the marker first blocks further writes to the bucket. If keys remain, the client can repeat
      // the request.
      const outcome = await request.calls.write(keyspace, marker);
      const keys = await request.calls.deleteRange(keyspace, range);
      return keys > 0 || (outcome.kind === "deleted" && outcome.deleted) ? {} : undefined;
    });
    respond(request, deleted);
  },
};

/** `/riot/bucket/{bucket}/key/{key}` */
export const riotBucketKey: CompatRoute = {
  paths: ["/riot/bucket/:bucket/key/*"],
  GET: async (request) => {
    const key = keyIn(bucketOf(request), request.key());
    const consistency = request.parameters.text("qs") === "0" ? "stale" : "linearizable";
    const found = await inBuckets(() => request.read(keyspace, key, consistency));
    respond(request, found === undefined ? undefined : { data: jsonOfBytes(found.stored.value) });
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

/** Writes only if the bucket exists. The check is atomic because a bucket's marker and keys share a shard. */
async function writeIn(request: CompatRequest, op: TxnOp, conditions: readonly TxnCompare[]): Promise<void> {
  request.check(keyspace, op);
  const marker: TxnCompare = { kind: "exists", key: markerOf(bucketOf(request)), exists: true };
  const txn = { ...emptyTxn, if: [marker, ...conditions], then: [op] };
  const done = await inBuckets(async () => {
    const { succeeded } = await request.calls.run({ keyspace, txn });
    return succeeded ? {} : undefined;
  });
  respond(request, done);
}

/** Runs `call` and maps a missing keyspace to undefined: the keyspace is created with the first bucket. */
async function inBuckets<Result>(call: () => Promise<Result>): Promise<Result | undefined> {
  try {
    return await call();
  } catch (error) {
    if (isMissingKeyspace(error)) return undefined;
    throw error;
  }
}

function respond({ exchange }: CompatRequest, result: object | undefined): void {
  if (result === undefined) exchange.json(404, "", missing);
  else exchange.json(200, "", { ...result, ret: 0 });
}

/** @throws Problem */
function bucketOf(request: CompatRequest): string {
  const name = decodeText(request.exchange.target.captured["bucket"] ?? "");
  if (name !== undefined) return name;
  throw new Problem("bad_request", "the bucket name must be percent-encoded UTF-8");
}

/** Exists while the bucket does. The braces are a hash tag, so a bucket and its keys share a shard. */
function markerOf(bucket: string): Uint8Array {
  return Buffer.from(`{${encodeURIComponent(bucket)}}`);
}

function keyIn(bucket: string, key: Uint8Array): Uint8Array {
  return Buffer.concat([markerOf(bucket), Buffer.from("/"), key]);
}
