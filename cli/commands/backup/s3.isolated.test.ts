// @module-tag slow
/**
 * The commands against a mock of S3, which also plays STS and the metadata services. test/s3 has a real
 * store. Every address here is that mock's, and test/support/aws-setup.ts disables the library's defaults.
 * @module
 */
import dns from "node:dns";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { setGlobalProxyFromEnv } from "node:http";
import net from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { ArchiveFixture } from "#backup/testing";
import { CliFixture, type MockResponse, type Outcome } from "../../testing/fixture.ts";
import { S3Fixture, type S3Request, s3Error } from "../../testing/s3-fixture.ts";
import { StoreFixture } from "../../testing/store-fixture.ts";

type Variables = Readonly<Record<string, string>>;

const keys = { AWS_ACCESS_KEY_ID: "static", AWS_SECRET_ACCESS_KEY: "secret" };
const hourMs = 3_600_000;
const pemPath = (name: string): string => join(import.meta.dirname, `../../../transport/testing/${name}.pem`);

let cli: CliFixture;
let s3: S3Fixture;
let folder: string;

beforeEach(async () => {
  cli = await CliFixture.open();
  folder = mkdtempSync(join(tmpdir(), "kvorum-s3-"));
  await openBucket();
  // No name reaches a resolver: each one is the loopback address.
  const { lookup: real } = dns;
  const lookup = (_: string, ...rest: unknown[]): void => Reflect.apply(real, dns, ["127.0.0.1", ...rest]);
  vi.spyOn(dns, "lookup").mockImplementation(lookup as typeof dns.lookup);
  // An address needs no lookup, so a connection to any but the loopback one is stopped before it starts.
  const { connect } = net.Socket.prototype;
  vi.spyOn(net.Socket.prototype, "connect").mockImplementation(function (this: net.Socket, ...args) {
    const [{ host = "" }] = args.flat() as unknown[] as [net.TcpNetConnectOpts];
    if (net.isIP(host) !== 0 && host !== "127.0.0.1") throw new Error(`a connection to ${host}`);
    return connect.apply(this, args);
  });
});

afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
  cli.close();
  s3.close();
  rmSync(folder, { recursive: true });
});

async function openBucket(tls?: Parameters<typeof S3Fixture.open>[0]): Promise<void> {
  s3 = await S3Fixture.open(tls);
  const archive = await ArchiveFixture.create(s3.store);
  archive.keyspace("default");
  await archive.base("default", [{ key: "a", value: "0" }], 100);
  await archive.segment(200, [{ time: 150, changes: [{ key: "a", value: "1" }] }]);
}

/** The library reads the variables of the process, which are the command's in production. */
async function kvorum(line: string, variables: Variables = keys): Promise<Outcome> {
  const environment = { AWS_ENDPOINT_URL: s3.url, ...variables };
  for (const [name, value] of Object.entries(environment)) vi.stubEnv(name, value);
  const outcome = await cli.kvorum(line.split(" "), { environment });
  expect(outcome.out + outcome.err).not.toContain("secret");
  return outcome;
}

const verify = (variables?: Variables): Promise<Outcome> => kvorum("backup verify s3://bucket", variables);
const signers = (): readonly string[] => [
  ...new Set(s3.requests.flatMap(({ accessKey }) => accessKey ?? [])),
];

function fileOf(name: string, text: string): string {
  writeFileSync(join(folder, name), text);
  return join(folder, name);
}

const profileOf = (name: string, id: string): string =>
  `[${name}]\naws_access_key_id = ${id}\naws_secret_access_key = secret\n`;

describe("credentials", () => {
  let issued = 0;
  /** The fields of the next credentials, which last an hour. */
  const issue = (): Variables => ({
    AccessKeyId: `issued${++issued}`,
    SecretAccessKey: "secret",
    Token: `secret-token${issued}`,
    Expiration: new Date(Date.now() + hourMs).toISOString(),
  });

  function issuer({ url, method, body }: S3Request): MockResponse | undefined {
    if (url === "/latest/api/token") return { body: "session" };
    if (url === "/latest/meta-data/iam/security-credentials/") return { body: "role" };
    if (url.endsWith("/role")) return { body: JSON.stringify(issue()) };
    if (method !== "POST") return undefined;
    if (!String(body).includes("WebIdentityToken=secret-jwt")) return s3Error(400, "InvalidIdentityToken");
    const { Token: SessionToken, ...more } = issue();
    const fields = Object.entries({ ...more, SessionToken }).map(([tag, text]) => `<${tag}>${text}</${tag}>`);
    const action = "AssumeRoleWithWebIdentity";
    const result = `<${action}Result><Credentials>${fields.join("")}</Credentials></${action}Result>`;
    return { body: `<${action}Response>${result}</${action}Response>` };
  }

  const sources = {
    "web identity": (): Variables => ({
      AWS_WEB_IDENTITY_TOKEN_FILE: fileOf("token", "secret-jwt"),
      AWS_ROLE_ARN: "arn:aws:iam::123456789012:role/backup",
      AWS_ENDPOINT_URL_STS: s3.url,
    }),
    "a container role": (): Variables => ({ AWS_CONTAINER_CREDENTIALS_FULL_URI: `${s3.url}/role` }),
    "an instance role": (): Variables => ({
      AWS_EC2_METADATA_SERVICE_ENDPOINT: s3.url,
      AWS_EC2_METADATA_DISABLED: "false",
    }),
  };

  beforeEach(() => {
    issued = 0;
  });

  it.each(Object.entries(sources))("come from %s, and are refreshed as days pass", async (_, variablesOf) => {
    vi.useFakeTimers({ toFake: ["Date"] });
    s3.intercept = (request) => {
      if (/(archive\.json|manifest\.ndjson\.gz)$/.test(request.url))
        vi.setSystemTime(Date.now() + 24 * hourMs);
      return issuer(request);
    };
    expect(await verify({ ...variablesOf(), AWS_ACCESS_KEY_ID: "" })).toMatchObject({ code: 0, err: "" });
    expect(signers()).toEqual(["issued1", "issued2", "issued3"]);
    expect(s3.requests.at(-1)?.headers["x-amz-security-token"]).toBe("secret-token3");
  });

  it("outlast a failure of their source after they have expired", async () => {
    vi.useFakeTimers({ toFake: ["Date"] });
    let failures = 0;
    s3.intercept = (request) => {
      if (request.url.endsWith("/archive.json") && failures === 0) {
        vi.setSystemTime(Date.now() + 2 * hourMs);
        failures = 1;
        return undefined;
      }
      if (failures > 0 && request.accessKey === "issued1") return s3Error(400, "ExpiredToken");
      if (failures > 0 && request.url.endsWith("/role") && failures++ < 8) return { body: "secret" };
      return issuer(request);
    };
    const { code, err } = await verify(sources["an instance role"]());
    expect([code, signers()]).toEqual([0, ["issued1", "issued2"]]);
    expect(err).toMatch(/cannot refresh the AWS credentials.*cannot get AWS credentials.*retrying/s);
  });

  it("come from a profile, unless the variables have them", async () => {
    const file = fileOf("credentials", profileOf("default", "usual") + profileOf("other", "chosen"));
    const variables = { AWS_SHARED_CREDENTIALS_FILE: file };
    for (const more of [{}, { AWS_PROFILE: "other" }, { AWS_PROFILE: "other", ...keys }])
      expect(await verify({ ...variables, ...more })).toMatchObject({ code: 0, err: "" });
    expect(signers()).toEqual(["usual", "chosen", "static"]);
  });

  it("are read again after the store has rejected them", async () => {
    const variables = { AWS_SHARED_CREDENTIALS_FILE: fileOf("credentials", profileOf("default", "revoked")) };
    const rejection = s3Error(403, "InvalidAccessKeyId");
    s3.intercept = () => rejection;
    expect(await verify(variables)).toMatchObject({ code: 1, err: expect.stringContaining("rejects") });
    s3.intercept = ({ accessKey }) => {
      fileOf("credentials", profileOf("default", "rotated"));
      return accessKey === "revoked" ? rejection : undefined;
    };
    expect([(await verify(variables)).code, signers()]).toEqual([0, ["revoked", "rotated"]]);
  });

  it.each<[string, number, () => Variables]>([
    ["found no AWS credentials: set AWS_ACCESS_KEY_ID", 2, () => ({})],
    ["set both AWS_ACCESS_KEY_ID and", 2, () => ({ AWS_SECRET_ACCESS_KEY: "secret" })],
    ["found no AWS credentials", 5, sources["an instance role"]],
    // The default chain, with the mock as its metadata service.
    [
      "found no AWS credentials",
      2,
      () => ({ ...sources["an instance role"](), AWS_EC2_METADATA_DISABLED: "" }),
    ],
    ["cannot get AWS credentials: AccessDenied", 5, sources["web identity"]],
    [
      "found no AWS credentials",
      5,
      () => ({
        AWS_PROFILE: "p",
        AWS_CONFIG_FILE: fileOf("config", "[profile p]\ncredential_process = echo secret >&2 && false\n"),
      }),
    ],
  ])("fail with: %s (%i)", async (message, code, variablesOf) => {
    const denied = "<ErrorResponse><Error><Code>AccessDenied</Code><Message>secret</Message></Error>";
    s3.intercept = () => ({ status: 403, body: `${denied}</ErrorResponse>` });
    expect(await verify(variablesOf())).toMatchObject({ code, err: expect.stringContaining(message) });
    expect(signers()).toEqual([]);
  });

  it("and the store are reached through Node's proxy", async () => {
    // The mock plays the proxy too, and so receives absolute URLs.
    onTestFinished(setGlobalProxyFromEnv({ HTTP_PROXY: s3.url }));
    s3.intercept = (request) => issuer(request) ?? s3Error(403, "AccessDenied");
    await verify(sources["web identity"]());
    expect(s3.requests.map(({ method, url }) => [method, url.startsWith(s3.url)])).toEqual([
      ["POST", true],
      ["GET", true],
    ]);
  });

  it("and the store are trusted by AWS_CA_BUNDLE", async () => {
    s3.close();
    await openBucket({ cert: readFileSync(pemPath("certificate")), key: readFileSync(pemPath("key")) });
    s3.intercept = issuer;
    expect(await verify()).toMatchObject({ code: 5, err: expect.stringContaining("set AWS_CA_BUNDLE") });
    const bundle = { AWS_CA_BUNDLE: pemPath("authority") };
    const notPem = await verify({ ...keys, AWS_CA_BUNDLE: fileOf("ca", "text") });
    expect(notPem).toMatchObject({ code: 2, err: expect.stringMatching(/AWS_CA_BUNDLE: .* is not PEM/) });
    vi.unstubAllEnvs();
    expect(await verify({ ...sources["web identity"](), ...bundle })).toMatchObject({ code: 0, err: "" });
  });
});

describe("a restore from a busy store", () => {
  it.each([
    s3Error(503, "SlowDown"),
    s3Error(500, "InternalError"),
    s3Error(429, "TooManyRequests"),
    s3Error(400, "RequestTimeout"),
  ])("backs off for minutes at status $status, and says so", async (response) => {
    const cluster = new StoreFixture();
    cli.respond = cluster.respond;
    s3.intercept = () => (s3.requests.length <= 20 ? response : undefined);
    const { code, err } = await kvorum("restore s3://bucket");
    expect([code, cluster.values()]).toEqual([0, { a: "1" }]);
    expect(err).toMatch(/cannot read s3:.*; retrying for up to \d+ s/);
    expect(s3.connections).toBeLessThan(10);
  });

  it("ends at a signal", async () => {
    s3.intercept = ({ url }) => {
      if (!url.includes("/bases/")) return undefined;
      const attempts = s3.requests.filter((request) => request.url === url).length;
      if (attempts === 5) cli.stop();
      // In this process the request goes on after the command has ended.
      return attempts > 5 ? s3Error(403, "AccessDenied") : s3Error(503, "SlowDown");
    };
    const outcome = await kvorum("restore s3://bucket");
    expect(outcome).toMatchObject({ code: 1, err: expect.stringContaining("interrupted") });
    await expect.poll(() => s3.requests.filter(({ url }) => url.includes("/bases/"))).toHaveLength(6);
  });
});

describe("the flags for S3", () => {
  /** The first write of a follower, which ends because that is denied. */
  async function writeOf(flags: string, variables?: Variables): Promise<S3Request | undefined> {
    s3.intercept = ({ method }) => (method === "PUT" ? s3Error(403, "AccessDenied") : undefined);
    expect((await kvorum(`backup s3://bucket --follow ${flags}`.trim(), variables)).code).toBe(1);
    return s3.requests.find(({ method }) => method === "PUT");
  }

  it.each([
    ["", undefined, undefined],
    ["--s3-sse AES256", "AES256", undefined],
    ["--s3-sse-kms-key-id alias/b", "aws:kms", "alias/b"],
    ["--s3-sse aws:kms:dsse --s3-sse-kms-key-id alias/b", "aws:kms:dsse", "alias/b"],
  ])("request server-side encryption of writes: %s", async (flags, algorithm, key) => {
    const { headers } = (await writeOf(flags))!;
    const name = "x-amz-server-side-encryption";
    expect([headers[name], headers[`${name}-aws-kms-key-id`]]).toEqual([algorithm, key]);
    expect(headers["if-none-match"]).toBe("*");
    expect(s3.requests.filter((one) => one.method === "GET" && name in one.headers)).toEqual([]);
  });

  it("put the bucket into the host name", async () => {
    const { port } = new URL(s3.url);
    // A name that needs no DNS first proves that the mock of the lookup is in effect.
    await verify({ ...keys, AWS_ENDPOINT_URL: `http://localhost:${port}` });
    expect(vi.mocked(dns.lookup).mock.calls.map(([host]) => host)).toContain("localhost");
    const variables = { ...keys, AWS_ENDPOINT_URL: `http://store.test:${port}` };
    expect((await kvorum("backup verify s3://bucket --s3-addressing virtual", variables)).code).toBe(0);
    const write = await writeOf("--s3-addressing virtual", variables);
    expect(write).toMatchObject({ url: "/archive.json", headers: { host: `bucket.store.test:${port}` } });
  });

  it.each([
    ["s3://bucket --s3-addressing virtual", "needs a host name"],
    ["s3://bucket --s3-sse AES256 --s3-sse-kms-key-id k", "excludes --s3-sse AES256"],
    ["s3://bucket --s3-sse aes", "expected AES256 or"],
    ["directory --s3-sse AES256", "--s3-sse needs s3://"],
  ])("are rejected in %s", async (line, message) => {
    const outcome = await kvorum(`backup ${line} --follow`);
    expect(outcome).toMatchObject({ code: 2, err: expect.stringContaining(message) });
    expect(s3.requests).toEqual([]);
  });
});
