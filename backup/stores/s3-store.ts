import http from "node:http";
import https from "node:https";
import { type BucketItem, Client, type ClientOptions, S3Error } from "minio";
import { proxyEnvOf } from "#client/shared";
import { errorCode } from "#proto/responses";
import { unless } from "../base/errors.ts";
import { type Store, StoreError } from "../base/store.ts";
import { CredentialChain } from "./credential-chain.ts";
import { BusyError } from "./retrying-store.ts";
import type { Credentials, S3Location } from "./s3-location.ts";

/** A request fails if its socket is silent for this long, also while it connects. */
const silenceMsMax = 15_000;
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
  NotImplemented: "an archive needs a store that supports If-None-Match, and --s3-sse if that is set",
  InvalidEncryptionAlgorithmError: "check --s3-sse",
  KMSNotFoundException: "check --s3-sse-kms-key-id",
  KMSDisabledException: "enable the KMS key",
};

/** The errors after which the source of the credentials may have newer ones. */
const staleCodes = ["ExpiredToken", "InvalidToken", "InvalidAccessKeyId", "TokenRefreshRequired"];
/** The errors of a busy store that have no status of that meaning. */
const busyCodes = ["SlowDown", "RequestTimeout", "KMSThrottlingException", "ConditionalRequestConflict"];
/** The statuses of a busy store. The library would report them only in the text of an error. */
const busyStatuses = [408, 429, 499, 500, 502, 503, 504, 520];

/** A response had one of `busyStatuses`. */
class BusyStatus extends Error {}

export interface S3Options extends S3Location {
  /** The trusted certificates in PEM, if not the default ones. */
  readonly ca: string | undefined;
  readonly log: (text: string) => void;
}

/** A store under a prefix of an S3 bucket. Creation relies on `If-None-Match: *`. It does not back off. */
export class S3Store implements Store {
  readonly location: string;
  readonly #bucket: string;
  readonly #prefix: string;
  readonly #writeHeaders: Readonly<Record<string, string>>;
  readonly #source: Credentials | CredentialChain;
  readonly #clientOptions: ClientOptions;
  #signer: { readonly credentials: Credentials; readonly client: Client } | undefined;

  private constructor(options: S3Options) {
    this.location = options.url;
    this.#bucket = options.bucket;
    this.#prefix = options.prefix;
    this.#writeHeaders = { "If-None-Match": "*", ...options.encryptionHeaders };
    this.#source = options.credentials ?? new CredentialChain(options);
    this.#clientOptions = clientOptionsOf(options);
  }

  /** @throws BackupError if there are no credentials */
  static async open(options: S3Options): Promise<S3Store> {
    const store = new S3Store(options);
    await store.#credentials();
    return store;
  }

  read(name: string): Promise<Uint8Array | undefined> {
    return this.#attempt("read", name, async (client) => {
      const response = await unless(["NoSuchKey"], client.getObject(this.#bucket, this.#prefix + name));
      return response && Buffer.concat(await response.toArray());
    });
  }

  create(name: string, bytes: Uint8Array): Promise<boolean> {
    const body = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    return this.#attempt("write", name, async (client) => {
      const put = client.putObject(this.#bucket, this.#prefix + name, body, body.length, this.#writeHeaders);
      return (await unless(["PreconditionFailed"], put)) !== undefined;
    });
  }

  list(folder: string): Promise<readonly string[]> {
    const prefix = folder === "" ? this.#prefix : `${this.#prefix}${folder}/`;
    return this.#attempt("list", folder, async (client) => {
      const items: readonly BucketItem[] = await client.listObjectsV2(this.#bucket, prefix).toArray();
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
    return this.#attempt("remove", name, (client) => client.removeObject(this.#bucket, this.#prefix + name));
  }

  async #attempt<T>(verb: string, name: string, run: (client: Client) => Promise<T>): Promise<T> {
    const credentials = await this.#credentials();
    try {
      return await run(this.#clientFor(credentials));
    } catch (error) {
      const what = `cannot ${verb} s3://${this.#bucket}/${this.#prefix}${name}`;
      if (!(error instanceof S3Error)) throw requestError(what, error);
      // Only the code is reported, because a server's text may repeat the access key.
      const code = String(error.code).replace(/\W/g, "").slice(0, 64);
      if (this.#source instanceof CredentialChain && staleCodes.includes(code)) {
        const renewed = await this.#source.renew(credentials);
        const mayWork = renewed.accessKeyId !== credentials.accessKeyId || code === "ExpiredToken";
        throw new StoreError(`${what}: ${code}: the store rejects the AWS credentials`, mayWork);
      }
      if (Object.hasOwn(hints, code)) throw new StoreError(`${what}: ${code}: ${hints[code]}`, false);
      const message = `${what}: ${code}`;
      throw busyCodes.includes(code) ? new BusyError(message) : new StoreError(message, true);
    }
  }

  #credentials(): Credentials | Promise<Credentials> {
    return this.#source instanceof CredentialChain ? this.#source.get() : this.#source;
  }

  /** A client has fixed credentials. All clients share the connections. */
  #clientFor(credentials: Credentials): Client {
    if (this.#signer?.credentials === credentials) return this.#signer.client;
    const { accessKeyId: accessKey, secretAccessKey: secretKey, sessionToken } = credentials;
    const token = sessionToken === undefined ? {} : { sessionToken };
    const client = new Client({ ...this.#clientOptions, accessKey, secretKey, ...token });
    this.#signer = { credentials, client };
    return client;
  }
}

function clientOptionsOf({ endpoint, region, isVirtualHosted, ca }: S3Options): ClientOptions {
  const useSSL = endpoint.protocol === "https:";
  const protocol = useSSL ? https : http;
  const request = (options: http.RequestOptions, received: (response: http.IncomingMessage) => void) => {
    const sent = protocol.request({ ...options, timeout: silenceMsMax }, (response) => {
      const { statusCode = 0 } = response;
      if (!busyStatuses.includes(statusCode)) return received(response);
      // An unread body would occupy its connection until the time limit.
      response.resume();
      sent.emit("error", new BusyStatus(`the store is busy or failing (status ${statusCode})`));
    });
    return sent.on("timeout", () => sent.destroy(new Error("timed out")));
  };
  return {
    endPoint: endpoint.hostname.replace(/^\[|\]$/g, ""),
    port: Number(endpoint.port),
    useSSL,
    region,
    pathStyle: !isVirtualHosted,
    partSize: singleUploadBytesMax,
    // The library has no time limits of its own, and its retries print to the console.
    transport: { request: request as typeof http.request },
    transportAgent: new protocol.Agent({ keepAlive: true, ca, proxyEnv: proxyEnvOf(endpoint.href) }),
    retryOptions: { disableRetry: true },
  };
}

/** For a request that has failed without an S3 error code. */
function requestError(what: string, error: unknown): StoreError {
  if (error instanceof BusyStatus) return new BusyError(`${what}: ${error.message}`);
  const code = errorCode(error);
  const isUntrusted = /SELF_SIGNED|UNABLE_TO_(?:GET_ISSUER|VERIFY)/.test(code);
  const hint = isUntrusted ? ": set AWS_CA_BUNDLE to the certificate of the store's authority" : "";
  return new StoreError(`${what}: ${code}${hint}`, true);
}
