import { readFile } from "node:fs/promises";
import { createSecureContext } from "node:tls";
import { tokenComment } from "#proto";
import { parseTokenFile, type TlsIdentity, type TokenRule } from "#router/http";
import type { Logger } from "#runtime";
import { decodePem, decodeText } from "#runtime/text";
import { authoritiesProblem, identityProblem } from "#transport";
import type { ServerOptions } from "../config/options.ts";

/** The tokens and certificates of the listeners. */
export interface Credentials {
  readonly tokens?: readonly TokenRule[];
  readonly tls?: TlsIdentity;
}

export type CredentialFiles = Pick<ServerOptions, "tokenFile" | "tls">;
type TlsFiles = NonNullable<CredentialFiles["tls"]>;
type Read = (path: string) => Promise<Uint8Array>;

/**
 * Reads the files at start-up. A certificate that clients will reject is only logged: the node's replicas
 * still count towards their quorums, and SIGHUP can replace it.
 * @throws Error that names the invalid file; the message never contains a secret
 */
export async function readCredentials(
  { tokenFile, tls: files, logger }: CredentialFiles & { readonly logger: Logger },
  wallMs: number = Date.now(),
): Promise<Credentials> {
  const tokens = tokenFile === undefined ? {} : { tokens: await readTokens(tokenFile, readBytes) };
  if (files === undefined) return tokens;
  const tls = await readTls(files, readBytes);
  const problem = tlsProblem(files, tls, wallMs);
  if (problem !== undefined) logger.error({ problem }, "TLS connections to this server will fail");
  return { ...tokens, tls };
}

/**
 * Reads the files again, and passes on those that are usable. Tokens and certificates are independent, so
 * that a bad certificate cannot keep a revoked token valid.
 * @throws Error that says what was kept and why; the message never contains a secret
 */
export async function reloadCredentials(
  { tokenFile, tls: files }: CredentialFiles,
  replace: (credentials: Credentials) => void,
  wallMs: number = Date.now(),
  read: Read = readBytes,
): Promise<void> {
  const failures: string[] = [];
  const kept = (what: string) => (error: Error) =>
    failures.push(`kept the current ${what}: ${error.message}`);
  if (tokenFile !== undefined)
    await readTokens(tokenFile, read).then((tokens) => replace({ tokens }), kept("tokens"));
  if (files !== undefined) {
    const replaceTls = (tls: TlsIdentity): void => {
      const problem = tlsProblem(files, tls, wallMs);
      if (problem !== undefined) throw new Error(problem);
      replace({ tls });
    };
    await readTls(files, read).then(replaceTls).catch(kept("certificates"));
  }
  if (failures.length > 0) throw new Error(failures.join("; "));
}

function tlsProblem(files: TlsFiles, tls: TlsIdentity, wallMs: number): string | undefined {
  const own = identityProblem(tls, "server", wallMs);
  if (own !== undefined) return `${files.certFile}: ${own}`;
  const authorities = tls.clientCa === undefined ? undefined : authoritiesProblem(tls.clientCa, wallMs);
  return authorities === undefined ? undefined : `${files.clientCaFile}: ${authorities}`;
}

async function readTokens(path: string, read: Read): Promise<TokenRule[]> {
  const rules = parseTokenFile(decodeText(path, await read(path), tokenComment));
  if (typeof rules === "string") throw new Error(`the token file ${path}: ${rules}`);
  return rules;
}

async function readTls({ certFile, keyFile, clientCaFile }: TlsFiles, read: Read): Promise<TlsIdentity> {
  const readPem = async (path: string): Promise<string> => decodePem(path, await read(path));
  const cert = await readPem(certFile);
  const key = await readPem(keyFile);
  const clientCa = clientCaFile === undefined ? {} : { clientCa: await readPem(clientCaFile) };
  try {
    createSecureContext({ cert, key, ca: clientCa.clientCa });
  } catch (error) {
    const files = [certFile, keyFile, clientCaFile ?? []].flat().join(", ");
    throw new Error(`cannot set up TLS with ${files}: ${error instanceof Error ? error.message : error}`);
  }
  return { cert, key, ...clientCa };
}

/** @throws Error that names the file */
export async function readBytes(path: string): Promise<Uint8Array> {
  try {
    return await readFile(path);
  } catch (error) {
    throw new Error(`${path} cannot be read: ${error instanceof Error ? error.message : error}`);
  }
}
