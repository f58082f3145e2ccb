import process from "node:process";
import { proxyEnvOf } from "#client/shared";
import { BackupError } from "../base/errors.ts";
import { StoreError } from "../base/store.ts";
import type { Credentials } from "./s3-location.ts";

/** Limit of a request to STS or SSO, for which the library has none. */
const requestMsMax = 15_000;
/** Each of these variables selects a source that may fail and work later. */
const sourceVariables = [
  "AWS_PROFILE",
  "AWS_WEB_IDENTITY_TOKEN_FILE",
  "AWS_CONTAINER_CREDENTIALS_FULL_URI",
  "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
];

export interface ChainOptions {
  readonly region: string;
  /** The trusted certificates in PEM, if not the default ones. */
  readonly ca: string | undefined;
  readonly log: (text: string) => void;
}

type Provider = () => Promise<Credentials>;

/**
 * The AWS SDK's default credential chain: profiles, web identity, and container and instance roles. The
 * library reads the variables of this process, caches the credentials, and refreshes them before they expire.
 * Its messages are never passed on, because they can quote a response or the output of a program.
 */
export class CredentialChain {
  readonly #options: ChainOptions;
  #provider: Promise<Provider> | undefined;
  #latest: Credentials | undefined;
  #hasWorked = false;

  constructor(options: ChainOptions) {
    this.#options = options;
  }

  /** @throws BackupError */
  async get(): Promise<Credentials> {
    this.#provider ??= providerOf(this.#options);
    const provider = await this.#provider;
    try {
      this.#latest = await provider();
      this.#hasWorked = true;
      return this.#latest;
    } catch (error) {
      throw this.#errorOf(error);
    }
  }

  /** Reads the source again after the store has rejected credentials, because it may have newer ones. */
  renew(rejected: Credentials): Promise<Credentials> {
    if (rejected === this.#latest) {
      this.#provider = undefined;
      this.#latest = undefined;
    }
    return this.get();
  }

  #errorOf(error: unknown): BackupError {
    if (error instanceof Error && error.name !== "CredentialsProviderError") {
      const code = String("code" in error ? error.code : error.name);
      return new StoreError(`cannot get AWS credentials: ${code.replace(/\W/g, "").slice(0, 64)}`, true);
    }
    const sources = "provide a working profile, web identity, container role or instance role";
    const message = `found no AWS credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or ${sources}`;
    const isPermanent = !this.#hasWorked && !mayFindLater();
    return isPermanent ? new BackupError("usage", message) : new StoreError(message, true);
  }
}

/**
 * An instance metadata service that is down cannot be told from one that does not exist. Forgotten variables
 * are the likelier cause, so it counts only if it is selected explicitly.
 */
function mayFindLater(): boolean {
  const usesMetadata = process.env["AWS_EC2_METADATA_DISABLED"] === "false";
  return usesMetadata || sourceVariables.some((name) => (process.env[name] ?? "") !== "");
}

async function providerOf({ region, ca, log }: ChainOptions): Promise<Provider> {
  const { defaultProvider } = await import("@aws-sdk/credential-provider-node");
  const ignore = (): void => {};
  const warn = (text: unknown): void => {
    if (String(text).startsWith("Credential refresh failed"))
      log("warning: cannot refresh the AWS credentials; using the previous ones until a later attempt");
  };
  const requestHandler = {
    requestTimeout: requestMsMax,
    throwOnRequestTimeout: true,
    httpAgent: { proxyEnv: proxyEnvOf("http:") },
    httpsAgent: { ca, proxyEnv: proxyEnvOf("https:") },
  };
  return defaultProvider({
    ignoreCache: true,
    logger: { debug: ignore, info: ignore, warn, error: ignore },
    clientConfig: { region, requestHandler },
  });
}
