/**
 * Authentication and TLS options of a NATS connection.
 * @module
 */
import { readFileSync } from "node:fs";
import { checkServerIdentity, type PeerCertificate } from "node:tls";
import {
  type Authenticator,
  type ConnectionOptions,
  credsAuthenticator,
  nkeyAuthenticator,
  type TlsOptions,
  tokenAuthenticator,
  usernamePasswordAuthenticator,
} from "@nats-io/transport-node";
import type { Clock, Logger } from "#runtime";
import { decodePem, decodeText } from "#runtime/text";
import { authoritiesProblem, identityProblem } from "./certificates.ts";

/** Secrets are passed in files, because all local users can see arguments, and they end up in logs. */
export type NatsLogin =
  | { readonly by: "password"; readonly user: string; readonly file: string }
  /** For `nkey` the file holds the seed; for `credentials` it is the file that `nsc` writes. */
  | { readonly by: "token" | "nkey" | "credentials"; readonly file: string };

/** PEM files, which are read again on each connect. */
export interface NatsTls {
  /** The CA of the server certificates. Defaults to Node's trust store. */
  readonly caFile?: string;
  /** The client certificate, for servers that require one. */
  readonly certificate?: { readonly certFile: string; readonly keyFile: string };
  /** TLS starts before the server's greeting, as its `handshake_first` requires. */
  readonly isHandshakeFirst?: boolean;
}

export interface NatsAccess {
  /** Omit if the servers require no authentication. */
  readonly login?: NatsLogin;
  /** If omitted, TLS is still used when a server URL starts with `tls://` or the server requires it. */
  readonly tls?: NatsTls;
  /** Describes why a server that announces this listening address must not be used. Default: any may be. */
  readonly listenerProblem?: (host: string) => string | undefined;
}

/**
 * Builds the authentication and TLS options of the NATS client.
 * @param clock - decides whether a renewed certificate is valid
 * @throws Error if a file is unreadable or invalid; the message names the file but never quotes its content
 */
export function accessOptions(
  { login, tls, logger }: NatsAccess & { readonly logger: Logger },
  servers: readonly string[],
  clock: Pick<Clock, "wallMicros">,
): Pick<ConnectionOptions, "authenticator" | "tls"> {
  // The client does not enforce `tls://`. Without explicit TLS options it would send credentials in plain
  // text.
  const encrypted = tls !== undefined || servers.some((server) => server.startsWith("tls:"));
  return {
    ...(login === undefined ? {} : { authenticator: authenticatorOf(login) }),
    ...(encrypted ? { tls: tlsOptions(tls ?? {}, servers, logger, () => clock.wallMicros() / 1000) } : {}),
  };
}

/** Reads the secret on each connect, so that it can be rotated without a restart. */
function authenticatorOf(login: NatsLogin): Authenticator {
  let last = readAuthenticator(login);
  return (nonce) => {
    try {
      last = readAuthenticator(login);
    } catch {
      // Keep the last secret: throwing here would close the client permanently, and the file may be valid
      // next time.
    }
    return last(nonce);
  };
}

function readAuthenticator(login: NatsLogin): Authenticator {
  const secret = readSecret(login.file);
  if (secret === "") throw new Error(`${login.file} is empty: it should contain the ${login.by} for NATS`);
  if (login.by === "password") return usernamePasswordAuthenticator(login.user, secret);
  if (login.by === "token") return tokenAuthenticator(secret);
  const isNkey = login.by === "nkey";
  const bytes = new TextEncoder().encode(
    isNkey ? secret.trim() : `${secret.replaceAll(/^[ \t]+|[ \t]+$/gm, "")}\n`,
  );
  const authenticator = isNkey ? nkeyAuthenticator(bytes) : credsAuthenticator(bytes);
  try {
    authenticator("tried");
  } catch {
    throw new Error(`${login.file} does not contain ${isNkey ? "an nkey seed" : "NATS credentials"}`);
  }
  return authenticator;
}

function tlsOptions(
  { caFile, certificate, isHandshakeFirst = false }: NatsTls,
  servers: readonly string[],
  logger: Logger,
  wallMs: () => number,
): TlsOptions {
  const hosts = servers.map((server) => new URL(server).hostname.replaceAll(/[[\]]/g, ""));
  const options: TlsOptions & { checkServerIdentity: typeof checkServerIdentity } = {
    handshakeFirst: isHandshakeFirst,
    // For a server given by IP address, the client would check the certificate against `localhost`.
    checkServerIdentity(_host: string, certificate: PeerCertificate): Error | undefined {
      const mismatches = hosts.map((host) => checkServerIdentity(host, certificate));
      return mismatches.includes(undefined) ? undefined : mismatches[0];
    },
  };
  // The client reads the properties at each connect, so a renewed file takes effect without a restart.
  const define = (name: keyof TlsOptions, get: () => string): void =>
    void Object.defineProperty(options, name, { get, enumerable: true });
  const readPem = (file: string): string => decodePem(file, readBytes(file));
  if (caFile !== undefined) {
    const check = (pem: string): string | undefined => authoritiesProblem(pem, wallMs());
    define(
      "ca",
      lastUsable(caFile, () => readPem(caFile), check, logger),
    );
  }
  if (certificate !== undefined) {
    const { certFile, keyFile } = certificate;
    const read = (): { cert: string; key: string } => ({ cert: readPem(certFile), key: readPem(keyFile) });
    const get = lastUsable(certFile, read, (found) => identityProblem(found, "client", wallMs()), logger);
    define("cert", () => get().cert);
    define("key", () => get().key);
  }
  return options;
}

/**
 * Returns a function that reads a file again, and keeps the previous content if the new one is unusable. A
 * bad renewal would otherwise cut the node off at its next reconnect. Each problem is logged once.
 * @throws Error if the first read fails
 */
function lastUsable<T>(
  file: string,
  read: () => T,
  problemOf: (content: T) => string | undefined,
  logger: Logger,
): () => T {
  let last = read();
  let logged: string | undefined;
  return () => {
    let problem: string | undefined;
    try {
      const content = read();
      problem = problemOf(content);
      if (problem === undefined) last = content;
    } catch (error) {
      problem = error instanceof Error ? error.message : String(error);
    }
    if (problem !== undefined && problem !== logged)
      logger.error({ file, problem }, "a TLS file for NATS is unusable; connecting with its last content");
    logged = problem;
    return last;
  };
}

/**
 * Explains a rejected password or token whose file seems to hold more than that.
 * @returns "" otherwise
 */
export function secretHint({ by, file }: NatsLogin): string {
  if (by !== "password" && by !== "token") return "";
  try {
    const secret = readSecret(file);
    const lines = secret.split("\n").length;
    if (lines > 1) return `; ${file} has ${lines} lines, and all of them count as the ${by}`;
    return /\s|^["']/.test(secret) ? `; the spaces or quotes in ${file} count as part of the ${by}` : "";
  } catch {
    return "";
  }
}

/** Drops blank lines around the secret, and white space after it. */
function readSecret(file: string): string {
  return decodeText(file, readBytes(file))
    .replace(/^\s*\n/, "")
    .trimEnd();
}

function readBytes(file: string): Uint8Array {
  try {
    return readFileSync(file);
  } catch (error) {
    throw new Error(
      `the NATS access file ${file} cannot be read: ${error instanceof Error ? error.message : error}`,
    );
  }
}
