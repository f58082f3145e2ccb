// @module-tag slow
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { createServer } from "node:tls";
import { fileURLToPath } from "node:url";
import { afterAll, afterEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { type Logger, realClock, silentLogger } from "#runtime";
import { freePorts } from "../testing/ports.ts";
import { accessOptions, type NatsAccess } from "./access.ts";
import { NatsDialer, type NatsOptions } from "./nats-wire.ts";
import { type NatsServer, startNatsServer } from "./server.ts";

const folder = mkdtempSync(join(tmpdir(), "kvorum-nats-access-"));
afterAll(() => rmSync(folder, { recursive: true }));

let files = 0;
function fileOf(content: string | Uint8Array): string {
  const path = join(folder, `${++files}.txt`);
  writeFileSync(path, content);
  return path;
}

/** As Windows PowerShell saves it: UTF-16 with a byte order mark and CRLF. */
const windowsFileOf = (text: string): string =>
  fileOf(Buffer.from(`\ufeff${text.replaceAll("\n", "\r\n")}`, "utf16le"));

let server: NatsServer;
let logged: string;
afterEach(() => server.stop());

/** Connects to a server with this configuration. Returns the error message, or undefined on success. */
async function connectError(
  configuration: string,
  access: NatsAccess,
  url = (port: number) => `nats://127.0.0.1:${port}`,
): Promise<string | undefined> {
  server = await startNatsServer({ port: await freePorts(1), configuration });
  logged = "";
  const log = (...line: readonly unknown[]): void => {
    logged += JSON.stringify(line);
  };
  const logger: Logger = { ...silentLogger, info: log, warn: log, error: log };
  const options: NatsOptions = { servers: [url(server.port)], name: "test", logger, ...access };
  try {
    await (await new NatsDialer(options).connect()).close();
    return undefined;
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

const publicKey = "UAQGLXABLBXPEWG75RA7E3FG32EXQTZEG75HY4DVLYVB5OC2ELYHHLVK";
const seed = "SUAJN34NWVT3Z7KCEBCXFXNG2OAANNNVQRG7VJ5VQ4LYGFHPASQNPVZ2XA";
const otherSeed = "SUACOGOUBPCNK7VZORNQXMXD7DWF4RIJNUFL6Q7GHOP2IEBNGR4YT4EFNY";

describe("a server that requires authentication", () => {
  const rows = [
    {
      by: "password",
      configuration: 'authorization { user: kvorum, password: "sesame" }',
      right: { by: "password", user: "kvorum", file: fileOf("sesame\n") },
      wrong: { by: "password", user: "kvorum", file: fileOf("secret-1") },
    },
    {
      by: "token",
      configuration: 'authorization { token: "sesame" }',
      right: { by: "token", file: fileOf("sesame\n") },
      wrong: { by: "token", file: fileOf("secret-2") },
    },
    {
      by: "nkey",
      configuration: `authorization { users: [{ nkey: ${publicKey} }] }`,
      right: { by: "nkey", file: fileOf(`${seed}\n`) },
      wrong: { by: "nkey", file: fileOf(otherSeed) },
    },
  ] as const;

  it.each(rows)("accepts the right $by", async ({ configuration, right }) => {
    expect(await connectError(configuration, { login: right })).toBeUndefined();
  });

  it.each(rows)("reads a $by that was saved on Windows", async ({ configuration, right }) => {
    const file = windowsFileOf(`\n${readFileSync(right.file, "utf8")}`);
    expect(await connectError(configuration, { login: { ...right, file } })).toBeUndefined();
  });

  it("reads credentials that were saved on Windows", async () => {
    const block = (name: string, text: string): string =>
      `-----BEGIN ${name}-----\n${text}\n------END ${name}------\n\n`;
    const file = windowsFileOf(block("NATS USER JWT", "a.b.c") + block("USER NKEY SEED", seed));
    expect(await connectError(rows[2].configuration, { login: { by: "credentials", file } })).toBeUndefined();
  });

  it("names the file if a rejected token has several lines", async () => {
    const file = fileOf("# staging\nsesame\n");
    const message = await connectError(rows[1].configuration, { login: { by: "token", file } });
    expect(message).toContain(`${file} has 2 lines`);
    expect(message).not.toContain("sesame");
  });

  it.each(rows)("rejects a wrong $by at once, without revealing it", async (row) => {
    const message = await connectError(row.configuration, { login: row.wrong });
    expect(message).toBe(`no connection to NATS at ${server.url}: the server rejected the ${row.by}`);
    expect(logged).toBe("");
  });

  it("rejects a client without credentials", async () => {
    const message = await connectError(rows[1].configuration, {});
    expect(message).toBe(`no connection to NATS at ${server.url}: the server requires authentication`);
  });
});

it("reads a changed token at the next connect", async () => {
  const storeDir = mkdtempSync(join(folder, "nats-"));
  const file = fileOf("first");
  server = await startNatsServer({
    port: await freePorts(1),
    storeDir,
    configuration: "authorization { token: first }",
  });
  const login = { by: "token", file } as const;
  const wire = await new NatsDialer({
    servers: [server.url],
    name: "test",
    logger: silentLogger,
    login,
  }).connect();
  await server.kill();
  const configuration = join(storeDir, "nats-server.conf");
  writeFileSync(configuration, readFileSync(configuration, "utf8").replace("first", "second"));
  writeFileSync(file, "second");
  await server.restart();
  await vi.waitFor(() => expect(wire).toMatchObject({ connected: true, epoch: 2 }), { timeout: 10_000 });
  await wire.close();
});

describe("TLS", () => {
  const pem = (name: string): string => fileURLToPath(new URL(`../testing/${name}.pem`, import.meta.url));
  const [caFile, certFile, keyFile] = [pem("authority"), pem("certificate"), pem("key")];
  const files = `cert_file: "${certFile}", key_file: "${keyFile}", ca_file: "${caFile}"`;
  const encrypted = `tls { ${files} }`;
  const mutual = `tls { ${files}, verify: true }`;

  it("with a server whose certificate names its address", async () => {
    expect(await connectError(encrypted, { tls: { caFile } })).toBeUndefined();
  });

  it("keeps to an account's payload limit, which the server announces after the handshake", async () => {
    const account = "accounts { A { users: [{ user: a, password: b }], limits: { max_payload: 65536 } } }";
    server = await startNatsServer({ port: await freePorts(1), configuration: `${encrypted}\n${account}` });
    const login = { by: "password", user: "a", file: fileOf("b") } as const;
    const wire = await new NatsDialer({
      servers: [server.url],
      name: "test",
      logger: silentLogger,
      login,
      tls: { caFile },
    }).connect();
    const limits = [wire.maxPayloadBytes];
    wire.onStatus(() => limits.push(wire.maxPayloadBytes));
    await server.kill();
    await server.restart();
    await vi.waitFor(() => expect(wire.epoch).toBe(2), { timeout: 10_000 });
    await wire.close();
    expect(new Set(limits)).toEqual(new Set([65_536]));
  });

  // Debian's server has no `handshake_first`, so a proxy ends the TLS.
  it("before the greeting only with the flag, which the error names", async () => {
    server = await startNatsServer({
      port: await freePorts(1),
      configuration: `${encrypted}\nallow_non_tls: true`,
    });
    const proxy = createServer({ cert: readFileSync(certFile), key: readFileSync(keyFile) }, (client) => {
      pipeline(client, connect(server.port, "127.0.0.1"), client, () => {});
    });
    const port = await freePorts(1);
    onTestFinished(() => void proxy.close());
    await once(proxy.listen(port, "127.0.0.1"), "listening");
    const open = (to: number, isHandshakeFirst: boolean, timeoutMs = 30_000) =>
      new NatsDialer({
        servers: [`tls://127.0.0.1:${to}`],
        name: "test",
        logger: silentLogger,
        timeoutMs,
        tls: { caFile, isHandshakeFirst },
      }).connect();
    await (await open(port, true)).close();
    await expect(open(port, false, 1)).rejects.toThrow("if it has handshake_first, pass --nats-tls-first");
    await expect(open(server.port, true)).rejects.toThrow("omit --nats-tls-first");
  });

  it("with a client certificate, if the server requires one", async () => {
    const certificate = { certFile, keyFile };
    expect(await connectError(mutual, { tls: { caFile, certificate } })).toBeUndefined();
  });

  it("with PEM files that were saved on Windows", async () => {
    const saved = (file: string): string => windowsFileOf(readFileSync(file, "utf8"));
    const certificate = { certFile: saved(certFile), keyFile: saved(keyFile) };
    expect(await connectError(mutual, { tls: { caFile: saved(caFile), certificate } })).toBeUndefined();
  });

  it("reads a renewed file at the next connect", async () => {
    server = await startNatsServer({ port: await freePorts(1) });
    const file = fileOf(readFileSync(caFile));
    const { tls } = accessOptions({ tls: { caFile: file }, logger: silentLogger }, [server.url], realClock());
    writeFileSync(file, readFileSync(certFile));
    expect(tls).toMatchObject({ ca: readFileSync(certFile, "utf8") });
  });

  it("keeps the last usable files if a renewed one has expired or is missing, and logs that once", () => {
    const [ca, cert] = [fileOf(readFileSync(caFile)), fileOf(readFileSync(certFile))];
    const logged: object[] = [];
    const logger = { ...silentLogger, error: (fields: object) => logged.push(fields) };
    const { tls } = accessOptions(
      { tls: { caFile: ca, certificate: { certFile: cert, keyFile } }, logger },
      [],
      realClock(),
    );
    const before = { ...tls };
    rmSync(ca);
    writeFileSync(cert, readFileSync(new URL("../testing/expired.pem", import.meta.url)));
    expect([{ ...tls }, { ...tls }]).toEqual([before, before]);
    expect(logged).toEqual([
      { file: ca, problem: expect.stringContaining("cannot be read") },
      { file: cert, problem: expect.stringContaining("expired at 2021") },
    ]);
  });

  it("checks the validity of a certificate by the given clock", () => {
    const logged: object[] = [];
    const logger = { ...silentLogger, error: (fields: object) => logged.push(fields) };
    const { tls } = accessOptions({ tls: { caFile }, logger }, [], { wallMicros: () => 0 });
    expect(tls).toMatchObject({ ca: readFileSync(caFile, "utf8") });
    expect(logged).toEqual([{ file: caFile, problem: expect.stringContaining("is not valid before") }]);
  });

  it.each([
    { name: "signed by an unknown CA", access: {}, host: "127.0.0.1", want: /TLS: unable to verify/ },
    { name: "of another host", access: { tls: { caFile } }, host: "localhost", want: /TLS: Hostname/ },
  ])("fails with a certificate $name", async ({ access, host, want }) => {
    expect(await connectError(encrypted, access, (port) => `tls://${host}:${port}`)).toMatch(want);
  });

  it("sends nothing to a plain-text server when the URL is tls://", async () => {
    const login = { by: "token", file: fileOf("sesame") } as const;
    const message = await connectError("", { login }, (port) => `tls://127.0.0.1:${port}`);
    expect(message).toMatch(/TLS: server does not support/);
  });
});

describe("a file", () => {
  it.each([
    {
      name: "that is missing",
      login: { by: "token", file: "/none" },
      want: /cannot be read: ENOENT.*none/,
    },
    {
      name: "in Windows-1252",
      login: { by: "token", file: fileOf(Buffer.from("secret-\u00e9", "latin1")) },
      want: /\.txt, line 1: not UTF-8/,
    },
    { name: "that is empty", login: { by: "token", file: fileOf("\n") }, want: /is empty/ },
    {
      name: "without a seed",
      login: { by: "nkey", file: fileOf("secret-3") },
      want: /does not contain an nkey seed$/,
    },
    {
      name: "without credentials",
      login: { by: "credentials", file: fileOf("secret-4") },
      want: /does not contain NATS credentials$/,
    },
  ] as const)("$name is named in the error", async ({ login, want }) => {
    const message = await connectError("", { login });
    expect(message).toMatch(want);
    expect(message).not.toContain("secret");
  });
});
