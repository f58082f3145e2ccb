import { BackupError } from "../base/errors.ts";

/** S3 allows 1,024 bytes in a key, and the names of an archive need fewer than 100. */
const pathLengthMax = 900;

/** The domains of the partitions of AWS other than the main one, by the start of their regions' names. */
const domains: Readonly<Record<string, string>> = {
  "cn-": "amazonaws.com.cn",
  "eusc-": "amazonaws.eu",
  "eu-isoe-": "cloud.adc-e.uk",
  "us-iso-": "c2s.ic.gov",
  "us-isob-": "sc2s.sgov.gov",
  "us-isof-": "csp.hci.ic.gov",
};

/** The variables of a process's environment. */
export type Variables = Readonly<Record<string, string | undefined>>;

export interface Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string | undefined;
}

/** The S3 settings that have no standard `AWS_*` variable. */
export interface S3Settings {
  /** The algorithm of server-side encryption. */
  readonly sse?: string | undefined;
  readonly kmsKeyId?: string | undefined;
  readonly addressing?: "path" | "virtual" | undefined;
}

export interface S3Location {
  readonly url: string;
  readonly bucket: string;
  /** The prefix of the objects' keys. It is empty, or ends with a slash. */
  readonly prefix: string;
  readonly region: string;
  readonly endpoint: URL;
  /** Whether the bucket is a part of the host's name, and not of the path. */
  readonly isVirtualHosted: boolean;
  /** The credentials from the variables. Without them, the standard chain applies. */
  readonly credentials: Credentials | undefined;
  /** The file of the trusted certificates. */
  readonly caPath: string | undefined;
  readonly encryptionHeaders: Readonly<Record<string, string>>;
}

/**
 * Parses `s3://bucket/path`.
 * @throws BackupError that does not repeat the URL, which may hold a secret
 */
export function parseS3Url(url: string): Pick<S3Location, "bucket" | "prefix"> {
  const [, bucket, path = ""] = /^s3:\/\/([a-z\d][a-z\d.-]{1,61}[a-z\d])(?:\/(.*?))?\/?$/s.exec(url) ?? [];
  if (bucket === undefined || /\.\.|^[\d.]+$/.test(bucket))
    throw new BackupError(
      "usage",
      "an archive is a directory or s3://bucket/path, with a valid bucket name and no login",
    );
  const isName = (name: string): boolean => /^[\w.=-]+$/.test(name) && !/^\.\.?$/.test(name);
  if ((path !== "" && !path.split("/").every(isName)) || path.length > pathLengthMax) {
    const rule = `names of letters, digits and "_.=-" between single slashes, and at most ${pathLengthMax} characters`;
    throw new BackupError("usage", `the path in s3://${bucket} must have ${rule}`);
  }
  return { bucket, prefix: path === "" ? "" : `${path}/` };
}

/**
 * Parses the URL, and reads the `AWS_*` variables. An empty one counts as unset. No message repeats an input,
 * which may hold a secret.
 * @throws BackupError
 */
export function s3LocationOf(url: string, environment: Variables, settings: S3Settings): S3Location {
  const { bucket, prefix } = parseS3Url(url);
  const variable = (name: string): string | undefined => environment[`AWS_${name}`]?.trim() || undefined;
  const credentials = credentialsOf(variable);
  const given = variable("ENDPOINT_URL_S3") ?? variable("ENDPOINT_URL");
  // There is no default region for AWS, so that a forgotten endpoint does not send the data there.
  const region = variable("REGION") ?? variable("DEFAULT_REGION") ?? (given && "us-east-1");
  if (region === undefined)
    throw new BackupError(
      "usage",
      "an archive in S3 needs AWS_REGION for AWS, or AWS_ENDPOINT_URL for another store",
    );
  if (!/^[a-z\d][a-z\d-]{0,62}$/i.test(region))
    throw new BackupError("usage", "AWS_REGION: expected a name such as eu-west-1");
  const endpoint = given ?? `https://s3.${region}.${domainOf(region)}`;
  if (
    !/^https?:\/\/(?:[a-z\d][\w.-]*|\[[\da-f:.]+\])(?::\d+)?\/?$/i.test(endpoint) ||
    !URL.canParse(endpoint)
  )
    throw new BackupError(
      "usage",
      "AWS_ENDPOINT_URL: expected http://HOST:PORT or https://HOST, without a login or path",
    );
  const endpointUrl = new URL(endpoint);
  const isVirtualHosted = settings.addressing === "virtual";
  if (isVirtualHosted) checkVirtualHost(bucket, endpointUrl);
  // Only TLS needs the file: to the store, or to a source of credentials.
  const usesTls = endpointUrl.protocol === "https:" || credentials === undefined;
  return {
    ...{ url, bucket, prefix, region, isVirtualHosted, credentials },
    endpoint: endpointUrl,
    caPath: usesTls ? variable("CA_BUNDLE") : undefined,
    encryptionHeaders: encryptionHeadersOf(settings),
  };
}

function domainOf(region: string): string {
  return Object.entries(domains).find(([start]) => region.startsWith(start))?.[1] ?? "amazonaws.com";
}

/**
 * Reads the credentials in the variables. They take precedence even over `AWS_PROFILE`, which the library
 * would prefer.
 */
function credentialsOf(variable: (name: string) => string | undefined): Credentials | undefined {
  const accessKeyId = variable("ACCESS_KEY_ID");
  const secretAccessKey = variable("SECRET_ACCESS_KEY");
  if (accessKeyId === undefined && secretAccessKey === undefined) return undefined;
  if (accessKeyId === undefined || secretAccessKey === undefined)
    throw new BackupError("usage", "set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or neither");
  return { accessKeyId, secretAccessKey, sessionToken: variable("SESSION_TOKEN") };
}

function checkVirtualHost(bucket: string, { hostname, protocol }: URL): void {
  if (/^\[|^[\d.]+$/.test(hostname))
    throw new BackupError("usage", "--s3-addressing virtual needs a host name in AWS_ENDPOINT_URL");
  if (protocol === "https:" && bucket.includes(".")) {
    const why = "a wildcard certificate does not match a bucket with a dot in its name";
    throw new BackupError("usage", `--s3-addressing virtual: ${why}`);
  }
}

function encryptionHeadersOf({ sse, kmsKeyId }: S3Settings): Readonly<Record<string, string>> {
  const header = "x-amz-server-side-encryption";
  if (kmsKeyId === undefined) return sse === undefined ? {} : { [header]: sse };
  if (sse === "AES256") throw new BackupError("usage", "--s3-sse-kms-key-id excludes --s3-sse AES256");
  return { [header]: sse ?? "aws:kms", [`${header}-aws-kms-key-id`]: kmsKeyId };
}
