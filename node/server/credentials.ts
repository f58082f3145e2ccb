import { readFile } from "node:fs/promises";
import { createSecureContext } from "node:tls";
import { tokenComment } from "#proto";
import { parseTokenFile, type TlsIdentity, type TokenRule } from "#router/http";
import { decodePem, decodeText } from "#runtime";
import type { ServerOptions } from "../config/options.ts";

/** The tokens and certificates of the listeners. */
export interface Credentials {
  readonly tokens?: readonly TokenRule[];
  readonly tls?: TlsIdentity;
}

/** @throws Error that names the invalid file; the message never contains a secret */
export async function readCredentials({
  tokenFile,
  tls,
}: Pick<ServerOptions, "tokenFile" | "tls">): Promise<Credentials> {
  return {
    ...(tokenFile === undefined ? {} : { tokens: await readTokens(tokenFile) }),
    ...(tls === undefined ? {} : { tls: await readTls(tls) }),
  };
}

async function readTokens(path: string): Promise<TokenRule[]> {
  const rules = parseTokenFile(decodeText(path, await readBytes(path), tokenComment));
  if (typeof rules === "string") throw new Error(`the token file ${path}: ${rules}`);
  return rules;
}

async function readTls({
  certFile,
  keyFile,
  clientCaFile,
}: NonNullable<ServerOptions["tls"]>): Promise<TlsIdentity> {
  const [cert, key] = [await readPem(certFile), await readPem(keyFile)];
  const clientCa = clientCaFile === undefined ? {} : { clientCa: await readPem(clientCaFile) };
  try {
    createSecureContext({ cert, key, ca: clientCa.clientCa });
  } catch (error) {
    const files = [certFile, keyFile, clientCaFile ?? []].flat().join(", ");
    throw new Error(`cannot set up TLS with ${files}: ${error instanceof Error ? error.message : error}`);
  }
  return { cert, key, ...clientCa };
}

async function readPem(path: string): Promise<string> {
  return decodePem(path, await readBytes(path));
}

async function readBytes(path: string): Promise<Uint8Array> {
  try {
    return await readFile(path);
  } catch (error) {
    throw new Error(`${path} cannot be read: ${error instanceof Error ? error.message : error}`);
  }
}
