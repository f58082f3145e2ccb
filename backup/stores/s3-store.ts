import http from "node:http";
import https from "node:https";
import { setTimeout as sleep } from "node:timers/promises";
import { type BucketItem, Client, S3Error } from "minio";
import { errorCode } from "#proto/responses";
import { type Store, StoreError } from "../base/store.ts";
import type { S3Location } from "./s3-location.ts";

/** A request fails if its socket is silent for this long, also while it connects. */
const silenceMsMax = 15_000;
/** Back-off before each retry, so that one lost connection does not end a restore. */
const pausesMs = [50, 500];
/** Above this size the library would upload in parts, which ignores the condition. No object is as large. */
const singleUploadBytesMax = 2 ** 31;

/** The errors that no retry fixes, each with what to do. */
const hints: Readonly<Record<string, string>> = {
  AccessDenied: "check the bucket's policy and the AWS_* variables",
  InvalidAccessKeyId: "check AWS_ACCESS_KEY_ID",
  SignatureDoesNotMatch: "check AWS_SECRET_ACCESS_KEY",
  ExpiredToken: "renew AWS_SESSION_TOKEN",
  InvalidToken: "check AWS_SESSION_TOKEN",
  RequestTimeTooSkewed: "correct the clock of this machine",
  NoSuchBucket: "create the bucket first",
  InvalidBucketName: "check the name of the bucket",
  AuthorizationHeaderMalformed: "check AWS_REGION",
  PermanentRedirect: "check AWS_REGION",
  MovedPermanently: "check AWS_REGION",
  NotImplemented: "an archive needs a store that supports If-None-Match",
};

/** A store under a prefix of an S3 bucket. Creation relies on `If-None-Match: *`. */
export class S3Store implements Store {
  readonly location: string;
  readonly #client: Client;
  readonly #bucket: string;
  readonly #prefix: string;

  constructor({ url, bucket, prefix, region, endpoint, credentials }: S3Location) {
    this.location = url;
    this.#bucket = bucket;
    this.#prefix = prefix;
    const useSSL = endpoint.protocol === "https:";
    const protocol = useSSL ? https : http;
    const request = (options: http.RequestOptions, received: (response: http.IncomingMessage) => void) => {
      const sent = protocol.request({ ...options, timeout: silenceMsMax }, received);
      return sent.on("timeout", () => sent.destroy(new Error("timed out")));
    };
    this.#client = new Client({
      ...credentials,
      endPoint: endpoint.hostname.replace(/^\[|\]$/g, ""),
      port: Number(endpoint.port),
      useSSL,
      region,
      partSize: singleUploadBytesMax,
      // The library has no time limits of its own, and its retries print to the console.
      transport: { request: request as typeof http.request },
      transportAgent: new protocol.Agent({ keepAlive: true }),
      retryOptions: { disableRetry: true },
    });
  }

  read(name: string): Promise<Uint8Array | undefined> {
    return this.#attempt("read", name, async () => {
      const response = await unless("NoSuchKey", this.#client.getObject(this.#bucket, this.#prefix + name));
      return response && Buffer.concat(await response.toArray());
    });
  }

  create(name: string, bytes: Uint8Array): Promise<boolean> {
    const body = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    return this.#attempt("write", name, async () => {
      const condition = { "If-None-Match": "*" };
      const put = this.#client.putObject(this.#bucket, this.#prefix + name, body, body.length, condition);
      return (await unless("PreconditionFailed", put)) !== undefined;
    });
  }

  list(folder: string): Promise<readonly string[]> {
    const prefix = folder === "" ? this.#prefix : `${this.#prefix}${folder}/`;
    return this.#attempt("list", folder, async () => {
      const items: readonly BucketItem[] = await this.#client.listObjectsV2(this.#bucket, prefix).toArray();
      const names = items.map((item) =>
        String(item.name ?? item.prefix)
          .slice(prefix.length)
          .replace(/\/$/, ""),
      );
      // A console represents an empty folder by an object with the folder's own name.
      return [...new Set(names)].filter((name) => name !== "").sort();
    });
  }

  remove(name: string): Promise<void> {
    return this.#attempt("remove", name, () => this.#client.removeObject(this.#bucket, this.#prefix + name));
  }

  async #attempt<T>(verb: string, name: string, run: () => Promise<T>): Promise<T> {
    for (let failures = 0; ; failures++) {
      try {
        return await run();
      } catch (error) {
        // Only the code is reported, because a server's text may repeat the access key.
        const code =
          error instanceof S3Error ? String(error.code).replace(/\W/g, "").slice(0, 64) : undefined;
        const hint = code !== undefined && Object.hasOwn(hints, code) ? `: ${hints[code]}` : "";
        const pauseMs = pausesMs[failures];
        const what = `cannot ${verb} s3://${this.#bucket}/${this.#prefix}${name}`;
        const why = code ?? errorCode(error).replace(/^.*Retryable HTTP /, "");
        if (hint !== "" || pauseMs === undefined) throw new StoreError(`${what}: ${why}${hint}`, hint === "");
        await sleep(pauseMs);
      }
    }
  }
}

/** @returns undefined if the request fails with `code` */
function unless<T>(code: string, request: Promise<T>): Promise<T | undefined> {
  return request.catch((error: unknown) => {
    if (error instanceof S3Error && error.code === code) return undefined;
    throw error;
  });
}
