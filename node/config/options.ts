import type { Logger } from "#runtime";
import type { NatsAccess } from "#transport";
import type { CpuSource } from "../load/cpu-source.ts";
import type { FirstHistory, Layout } from "./new-cluster.ts";

/** The options that nodes and stateless routers share. */
export interface ServerOptions {
  /** The cluster's name, which is part of every NATS subject. */
  readonly cluster: string;
  readonly natsUrls: readonly string[];
  /** The preferred NATS servers, the best first: URLs of `natsUrls`, or labels in the servers' names. */
  readonly natsPreferences?: readonly string[];
  readonly natsAccess: NatsAccess;
  readonly http: { readonly host: string; readonly port: number };
  /** The address of the Redis listener, if any. */
  readonly redis?: { readonly host: string; readonly port: number };
  /** The Redis listener runs no Lua scripts. */
  readonly rejectsScripts?: boolean;
  /** The origins that CORS allows. */
  readonly corsOrigins: readonly string[];
  /** Names accepted in the `Host` header, besides loopback names and the HTTP address. */
  readonly hosts: readonly string[];
  /** The path of the token file. Without one, requests need no token. */
  readonly tokenFile?: string;
  /**
   * PEM files; absent for plain HTTP. With `clientCaFile`, clients must present a certificate signed by one
   * of its CAs.
   */
  readonly tls?: { readonly certFile: string; readonly keyFile: string; readonly clientCaFile?: string };
  /** Loads `tokenFile` and the files of `tls` when they change. Otherwise only `reload` does. */
  readonly watchesCredentials?: boolean;
  /** The legacy APIs reproduce the original responses exactly. */
  readonly hasStrictForms: boolean;
  /** The address of the Consul listener, if any. */
  readonly consulHttp?: { readonly host: string; readonly port: number };
  /** The name by which Consul's clients may select this cluster. Default: `dc1`. */
  readonly consulDatacenter?: string | undefined;
  /** Allows a non-loopback address without authentication. */
  readonly insecure: boolean;
  /** The NATS server's max_pending. Flow control keeps each receive window below half of it (R28). */
  readonly natsMaxPendingBytes: number;
  /** Requests that take at least this long are logged. */
  readonly slowRequestMs: number;
  readonly logger: Logger;
}

/** The default keyspace and the first state of a new cluster. */
export interface BootstrapOptions extends Layout, FirstHistory {
  readonly replicas: number;
  /** The cluster starts closed to clients (R95). */
  readonly isClosed?: true;
}

export interface NodeOptions extends ServerOptions {
  readonly name: string;
  readonly dataDir: string;
  /** The host at which others reach the HTTP port. Default: that of `http`. */
  readonly advertise?: string;
  /** Ends a drain that is in force when the node starts. */
  readonly undrain?: boolean;
  /** Raises the setting `replicas` from 1 to 3, once, after nodes on three hosts are up. */
  readonly raisesReplicas?: boolean;
  /** Measures the CPU of the process. Default: a modelled core without a quota. */
  readonly cpu?: CpuSource;
  /** The resident memory that the process may use. */
  readonly memoryBytes: number;
  /** The ID that the NATS login is restricted to, if any. */
  readonly nodeId?: number;
  readonly labels: Readonly<Record<string, string>>;
  /** Creates a new cluster. Ignored if the data directory already belongs to a node (R30). */
  readonly bootstrap?: BootstrapOptions;
  /** Founds a cluster with `expect` nodes in all, unless one exists (R64). Excludes `bootstrap`. */
  readonly founding?: BootstrapOptions & { readonly expect: number };
}

export interface RouterOptions extends ServerOptions {
  /** The name that the NATS login is restricted to, if any. */
  readonly name?: string;
}

/** A running node or router. */
export interface RunningServer {
  /** The URL with the port that was actually bound. */
  readonly httpUrl: string;
  ready(): boolean;
  /** Reloads tokens and certificates. If a file is invalid, it rejects and changes nothing. */
  reload(): Promise<void>;
  /**
   * Stops serving, flushes and closes, within nine seconds.
   * @param options.handOver - transfer leadership first; pointless if the whole cluster is stopping (R35)
   */
  stop(options: { readonly handOver: boolean }): Promise<void>;
  /** Registers the handler for a fatal error (R8). It is called at most once. */
  onFatal(handler: (error: Error) => void): void;
}

export interface RunningNode extends RunningServer {
  readonly nodeId: number;
}
