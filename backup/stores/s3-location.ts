import { BackupError } from "../base/errors.ts";

/** S3 allows 1,024 bytes in a key, and the names of an archive need fewer than 100. */
const pathLengthMax = 900;

/** The variables of a process's environment. */
export type Variables = Readonly<Record<string, string | undefined>>;

export interface S3Location {
  readonly url: string;
  readonly bucket: string;
  /** Empty, or ends with a slash. */
  readonly prefix: string;
  readonly region: string;
  readonly endpoint: URL;
  readonly credentials: {
    readonly accessKey: string;
    readonly secretKey: string;
    readonly sessionToken?: string;
  };
}

/** Parses `s3://bucket/path`. @throws BackupError that does not repeat the URL, which may hold a secret */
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
export function s3LocationOf(url: string, environment: Variables): S3Location {
  const { bucket, prefix } = parseS3Url(url);
  const variable = (name: string): string | undefined => environment[`AWS_${name}`]?.trim() || undefined;
  const [accessKey, secretKey] = [variable("ACCESS_KEY_ID"), variable("SECRET_ACCESS_KEY")];
  if (accessKey === undefined || secretKey === undefined)
    throw new BackupError(
      "usage",
      "an archive in S3 needs the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
    );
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
  const endpoint = given ?? `https://s3.${region}.amazonaws.com`;
  if (
    !/^https?:\/\/(?:[a-z\d][\w.-]*|\[[\da-f:.]+\])(?::\d+)?\/?$/i.test(endpoint) ||
    !URL.canParse(endpoint)
  )
    throw new BackupError(
      "usage",
      "AWS_ENDPOINT_URL: expected http://HOST:PORT or https://HOST, without a login or path",
    );
  const sessionToken = variable("SESSION_TOKEN");
  const credentials = { accessKey, secretKey, ...(sessionToken === undefined ? {} : { sessionToken }) };
  return { url, bucket, prefix, region, endpoint: new URL(endpoint), credentials };
}
