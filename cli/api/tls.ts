import { tlsCa, tlsCert, tlsKey } from "../args/flags.ts";
import { pair, type Setting, UsageError } from "../args/setting.ts";
import type { Context } from "../command.ts";

/** TLS material for `https:` URLs, in PEM. */
export interface ClientTls {
  /** The CAs that signed the servers' certificates. Default: those that Node trusts. */
  readonly ca?: Buffer;
  /** For servers that require a client certificate. */
  readonly cert?: Buffer;
  readonly key?: Buffer;
}

/**
 * Returns a function that reads the TLS files once. An unreadable file makes it reject with a UsageError.
 * @param flags - by default those of the connection to the cluster
 */
export function tlsReader(
  values: Context["values"],
  io: Context["io"],
  flags: Readonly<Record<keyof ClientTls, Setting<string>>> = { ca: tlsCa, cert: tlsCert, key: tlsKey },
): () => Promise<ClientTls> {
  pair(values, flags.cert, flags.key);
  let reading: Promise<ClientTls> | undefined;
  const read = async (): Promise<ClientTls> => {
    const found: Record<string, Buffer> = {};
    for (const [name, setting] of Object.entries(flags)) {
      const path = values.get(setting);
      if (path === undefined) continue;
      const { TextError } = await import("#runtime");
      const { decodePem } = await import("#runtime/text");
      try {
        found[name] = Buffer.from(decodePem(path, await io.readFile(path)));
      } catch (error) {
        const why = error instanceof Error ? error.message : error;
        throw new UsageError(
          `--${setting.flag}: ${error instanceof TextError ? "" : `${path} cannot be read: `}${why}`,
        );
      }
    }
    return found;
  };
  return () => {
    reading ??= read();
    return reading;
  };
}
