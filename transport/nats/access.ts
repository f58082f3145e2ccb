/** Who a client is to NATS servers, and whom it takes for one. @module */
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
import { decodePem, decodeText } from "#runtime";

/** Secrets stand in files: whoever is on the machine can read arguments, and logs tell them on. */
export type NatsLogin =
  | { readonly by: "password"; readonly user: string; readonly file: string }
  /** The seed of an nkey, or the credentials file that `nsc` writes. */
  | { readonly by: "token" | "nkey" | "credentials"; readonly file: string };

/** Files in PEM, read at each connect. */
export interface NatsTls {
  /** Who signed the servers' certificates; default: whom Node trusts. */
  readonly caFile?: string;
  /** For servers that ask for one. */
  readonly certificate?: { readonly certFile: string; readonly keyFile: string };
}

export interface NatsAccess {
  /** Absent: the servers let anybody in. */
  readonly login?: NatsLogin;
  /** Absent: encrypted where a server's URL is `tls://…`, or the server demands it. */
  readonly tls?: NatsTls;
}

/**
 * What the NATS client is to be told.
 * @throws Error naming a file that cannot be read or holds something else, and never what is in it
 */
export function accessOptions(
  { login, tls }: NatsAccess,
  servers: readonly string[],
): Pick<ConnectionOptions, "authenticator" | "tls"> {
  // The client takes `tls://` for a wish: without options of its own it would tell a server in clear who it is.
  const encrypted = tls !== undefined || servers.some((server) => server.startsWith("tls:"));
  return {
    ...(login === undefined ? {} : { authenticator: authenticatorOf(login) }),
    ...(encrypted ? { tls: tlsOptions(tls ?? {}, servers) } : {}),
  };
}

/** Reads the secret at each connect, so that it can be changed while we run. */
function authenticatorOf(login: NatsLogin): Authenticator {
  let last = readAuthenticator(login);
  return (nonce) => {
    try {
      last = readAuthenticator(login);
    } catch {
      // Thrown while connecting it would end the client for good: the file may be whole the next time.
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

function tlsOptions({ caFile, certificate }: NatsTls, servers: readonly string[]): TlsOptions {
  const hosts = servers.map((server) => new URL(server).hostname.replaceAll(/[[\]]/g, ""));
  const options: TlsOptions & { checkServerIdentity: typeof checkServerIdentity } = {
    // The client compares the certificate of a server without a name, only an address, with `localhost`.
    checkServerIdentity(_host: string, certificate: PeerCertificate): Error | undefined {
      const problems = hosts.map((host) => checkServerIdentity(host, certificate));
      return problems.includes(undefined) ? undefined : problems[0];
    },
  };
  const files = { ca: caFile, cert: certificate?.certFile, key: certificate?.keyFile };
  for (const [name, file] of Object.entries(files)) {
    if (file === undefined) continue;
    const get = (): string => decodePem(file, readBytes(file));
    get();
    // The client reads the property at each connect, so a renewed file takes effect without a restart.
    Object.defineProperty(options, name, { get, enumerable: true });
  }
  return options;
}

/** Explains a rejected password or token if its file holds more than the secret seems to be. @returns "" otherwise */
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
