import { isIP } from "node:net";
import { Redis } from "ioredis";
import { type ClientTls, tlsReader } from "../../api/tls.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { plainText } from "../../output/values.ts";
import { redisTls, redisTlsSettings } from "./flags.ts";
import { rejectFlags } from "./source.ts";

/** The longest wait for a connection, or for the next byte of a reply. */
const silenceMsMax = 15_000;

export interface RedisAddress {
  readonly host: string;
  readonly port: number;
}

export interface RedisServer extends RedisAddress {
  readonly database: number;
  /** The URL names the database, so the user does not expect the keys of the others. */
  readonly isDatabaseChosen: boolean;
  readonly username: string;
  readonly password: string;
  readonly tls: ClientTls | undefined;
}

/** @throws UsageError, which never quotes the URL, because it may contain a password */
export async function redisServerOf(
  { values, io, environment }: Context,
  text: string,
): Promise<RedisServer> {
  const invalid = new UsageError(
    "expected a file, or redis[s]://[USER:PASSWORD@]HOST[:PORT][/DATABASE]; percent-encode the password, or put it in REDISCLI_AUTH",
  );
  if (!/^rediss?:\/\/[^/?#]+(?:\/\d{0,9})?$/.test(text) || !URL.canParse(text)) throw invalid;
  const decode = (part: string): string => {
    try {
      return decodeURIComponent(part);
    } catch {
      throw invalid;
    }
  };
  const url = new URL(text);
  const hasTls = url.protocol === "rediss:";
  if (!hasTls) rejectFlags(values, redisTlsSettings, "redis://, only to rediss://");
  const user = decode(url.username);
  const password = decode(url.password) || environment["REDISCLI_AUTH"];
  return {
    host: url.hostname.replace(/^\[|\]$/g, ""),
    port: Number(url.port || 6379),
    database: Number(url.pathname.slice(1)),
    isDatabaseChosen: url.pathname.length > 1,
    // As for redis-cli, a single word before the @ is the password.
    ...(password ? { username: user, password } : { username: "", password: user }),
    tls: hasTls ? await tlsReader(values, io, redisTls)() : undefined,
  };
}

export function redisName({ host, port }: RedisAddress): string {
  return `Redis at ${isIP(host) === 6 ? `[${host}]` : plainText(host)}:${port}`;
}

/** Whether the server has rejected a command, in contrast to a failure of the connection. */
export function isRejection(error: unknown): error is Error {
  return error instanceof Error && error.name === "ReplyError";
}

/** Whether the server has rejected a command because the user may not run it, or it is disabled. */
export function isForbidden(error: unknown): boolean {
  return isRejection(error) && /^(?:NOPERM|ERR)/.test(error.message);
}

/**
 * Yields what `read` yields over one connection, and closes it. It never reconnects, because a cursor means
 * nothing to a restarted server, and a scan would miss keys.
 * @param address - the server's own, or that of another node of its cluster
 * @throws CommandError without the password
 */
export async function* overConnection<Item>(
  server: RedisServer,
  address: RedisAddress,
  read: (redis: Redis) => AsyncIterable<Item>,
): AsyncIterable<Item> {
  const { username, password, tls, database } = server;
  const { host, port } = address;
  // A cluster usually announces IP addresses, while its certificates have the name in the URL.
  const servername = [host, server.host].find((name) => isIP(name) === 0);
  const redis = new Redis({
    host,
    port,
    username,
    password,
    ...(tls && { tls: { ...tls, ...(servername && { servername }) } }),
    protocol: 2,
    lazyConnect: true,
    enableReadyCheck: false,
    disableClientInfo: true,
    retryStrategy: () => null,
    connectTimeout: silenceMsMax,
    socketTimeout: silenceMsMax,
  });
  // Commands fail only with "Connection is closed", and this event has the cause.
  let connectionError: Error | undefined;
  redis.on("error", (error) => {
    connectionError ??= error;
  });
  try {
    await redis.connect();
    // With the client's own option, a rejected SELECT would leave the connection in database 0.
    if (database !== 0) await redis.select(database);
    yield* read(redis);
  } catch (error) {
    if (error instanceof CommandError || !(error instanceof Error)) throw error;
    const cause = connectionError ?? error;
    throw new CommandError(
      isRejection(cause) ? exitCodes.failed : exitCodes.unavailable,
      `${redisName(address)}: ${describe(cause)}`,
    );
  } finally {
    redis.disconnect();
  }
}

function describe({ message, code = "" }: NodeJS.ErrnoException): string {
  // A server that does not know AUTH repeats its arguments.
  const text = plainText(message.replace(/, with args .*/s, "").trim() || code);
  if (/^(?:NOAUTH|WRONGPASS)/.test(text)) return `${text} (give the password in REDISCLI_AUTH or in the URL)`;
  if (/^(?:MOVED|ASK) /.test(text)) return `${text} (repeat the import when the cluster is not moving slots)`;
  if (code === "ECONNRESET") return `${text} (a server with TLS needs rediss://)`;
  return /SELF_SIGNED|UNABLE_TO_/.test(code) ? `${text} (name its CA with --${redisTls.ca.flag})` : text;
}
