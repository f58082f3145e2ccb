/**
 * The contents of a cluster's folder. The module does no file I/O.
 * @module
 */

import { isIPv6 } from "node:net";
import { join } from "node:path";
import { addressText, type ClusterChoices } from "#node/config";
import { historyText } from "../args/times.ts";
import { createAuthority, issueCertificate, type KeyedCertificate } from "./certificates.ts";
import { type Host, nodeIdsOf } from "./hosts.ts";
import { maxPendingMebibytes, type NatsUser, natsConfiguration, newSecret } from "./nats-config.ts";
import { deployScript, installScript } from "./scripts.ts";
import { type ArchiveService, archiveServiceUnit, natsUnit, nodeUnit } from "./units.ts";

export interface File {
  readonly text: string;
  readonly mode: number;
}

/** Files by their path in a folder. */
export type Files = Readonly<Record<string, File>>;

/** What a new host takes over from its cluster. */
export interface Cluster {
  readonly name: string;
  /** The authority that issues certificates. */
  readonly authority: KeyedCertificate;
  /** The text of `ca.pem`: that authority, and any others. */
  readonly trusted: string;
  readonly routeSecret: string;
  /** The text of the token file. */
  readonly tokens: string;
  /** Keys of the configuration file; a host's own keys override them. */
  readonly settings: Readonly<Record<string, unknown>>;
  /** The hosts that already have a folder, with its path in the cluster's. */
  readonly hosts: readonly KnownHost[];
}

export interface KnownHost extends Host {
  readonly path: string;
  readonly zone: string | undefined;
  /** The keys of its configuration file. */
  readonly keys: Readonly<Record<string, unknown>>;
}

/** What the clients of a cluster trust and present. */
export interface Credentials extends Pick<Cluster, "authority" | "trusted" | "tokens"> {
  /** The unrestricted token that `init` wrote for this role, if `tokens` has one. */
  readonly tokenOf: (role: string) => string | undefined;
}

/** Applies to the hosts that one command adds. */
export interface HostOptions {
  readonly labels: Readonly<Record<string, string>>;
  readonly archiveServices: readonly ArchiveService[];
}

export interface ClusterOptions extends HostOptions {
  /** The absolute path that the folder will have. */
  readonly dir: string;
  /** The founders supply the defaults. */
  readonly choices: Pick<ClusterChoices, "partition" | "shards" | "historyMs">;
  readonly isClosed: boolean;
  /** Those of another cluster; undefined creates new ones. */
  readonly credentials: Credentials | undefined;
}

/** The replicas of a key never share a host, so fewer hosts have one replica. */
export const replicatedHostsMin = 3;

const httpPort = 7401;
const natsPort = 4222;

/** Where `install.sh` puts a host's `tokens`. */
export const installedTokenFile = "/etc/kvorum/tokens";

export const plain = (text: string): File => ({ text, mode: 0o644 });
export const secret = (text: string): File => ({ text, mode: 0o600 });
export const script = (text: string): File => ({ text, mode: 0o755 });
export const json = (value: object): string => `${JSON.stringify(value, null, 2)}\n`;

function variablesTemplate(name: ArchiveService["name"]): string {
  return `# How the ${name} reaches its store. install.sh copies this file to /etc/kvorum/${name}.env unless that
# exists, so make later changes on the host.
# Leave both empty to use the host's instance role:
AWS_ACCESS_KEY_ID=
AWS_SECRET_ACCESS_KEY=
# For AWS, such as eu-west-1:
AWS_REGION=
# For another store, such as https://s3.example:9000:
AWS_ENDPOINT_URL=
`;
}

async function newCredentials(name: string): Promise<Credentials> {
  const authority = await createAuthority(name);
  return { authority, trusted: authority.cert, tokens: "", tokenOf: () => undefined };
}

export async function newClusterFiles(
  name: string,
  hosts: readonly Host[],
  { dir, choices: { partition, shards, historyMs }, isClosed, credentials, ...options }: ClusterOptions,
): Promise<Files> {
  const { authority, trusted, tokens: inherited, tokenOf } = credentials ?? (await newCredentials(name));
  const secretOf = (role: string): string => tokenOf(role) ?? newSecret();
  const tokens = {
    admin: secretOf("admin"),
    write: secretOf("write"),
    read: secretOf("read"),
    metrics: secretOf("metrics"),
  };
  const newLines = Object.entries(tokens)
    .filter(([role]) => tokenOf(role) === undefined)
    .map(([role, token]) => `${token} ${role}:${role}\n`);
  const cluster: Cluster = {
    name,
    authority,
    trusted,
    routeSecret: newSecret(),
    tokens: inherited + newLines.join(""),
    settings: {
      bootstrap_expect: hosts.length,
      partition,
      shards,
      ...(hosts.length < replicatedHostsMin ? { replicas: 1 } : {}),
      ...(historyMs === undefined ? {} : { history: historyText(historyMs) }),
      ...(isClosed ? { start_closed: true } : {}),
      data: "/var/lib/kvorum",
      token_file: installedTokenFile,
      tls_cert: "/etc/kvorum/cert.pem",
      tls_key: "/etc/kvorum/key.pem",
      nats_max_pending: `${maxPendingMebibytes}MiB`,
      nats_tls_ca: "/etc/kvorum/ca.pem",
      nats_tls_cert: "/etc/kvorum/cert.pem",
      nats_tls_key: "/etc/kvorum/key.pem",
    },
    hosts: [],
  };
  const url = hosts.map(({ host }) => httpUrlOf(host));
  const hostFiles = Object.entries(await newHostFiles(cluster, hosts, options));
  return {
    ".gitignore": plain("*\n"),
    "ca.pem": plain(trusted),
    "ca.key": secret(authority.key),
    "admin.json": secret(json({ url, tls_ca: join(dir, "ca.pem"), token: tokens.admin })),
    ...Object.fromEntries(
      Object.entries(tokens).map(([role, token]) => [`${role}.token`, secret(`${token}\n`)]),
    ),
    "deploy.sh": script(deployScript),
    ...Object.fromEntries(hostFiles.map(([path, file]) => [`hosts/${path}`, file])),
  };
}

export function httpUrlOf(host: string): string {
  return `https://${addressText({ host, port: httpPort })}`;
}

export function natsUrlOf(host: string): string {
  return `tls://${addressText({ host, port: natsPort })}`;
}

/** A host, then the others of its zone. Each host starts with its successor, so that they do not gather. */
function nearestHosts(own: string, inZone: readonly Host[]): string[] {
  const hosts = inZone.map(({ host }) => host);
  const at = hosts.indexOf(own);
  return [own, ...hosts.slice(at + 1), ...hosts.slice(0, at)];
}

export function natsUserOf(host: Host): NatsUser {
  return { host: host.host, addresses: nodeIdsOf(host).map(String) };
}

/**
 * Returns a folder for each added host. Its NATS server opens the routes to all others, and its nodes may log
 * in to any server. An archive service calls only the added hosts, because only they get its token.
 */
export async function newHostFiles(
  cluster: Cluster,
  added: readonly Host[],
  { labels, archiveServices }: HostOptions,
): Promise<Files> {
  const users = [...cluster.hosts, ...added].map(natsUserOf);
  const natsServer = secret(natsConfiguration(cluster.name, users, users, cluster.routeSecret));
  const archiveServiceTokens = { backup: newSecret(), standby: newSecret() };
  const newLines = archiveServices.map(({ name, role }) => `${archiveServiceTokens[name]} ${name}:${role}\n`);
  const tokens = secret(cluster.tokens + newLines.join(""));
  const { zone } = labels;
  const inZone = zone === undefined ? [] : [...cluster.hosts.filter((each) => each.zone === zone), ...added];
  const files: Record<string, File> = {};
  for (const each of added) {
    const { host, nodeId, nodes } = each;
    const { cert, key } = await issueCertificate(cluster.authority, host);
    const settings = {
      cluster: cluster.name,
      ...cluster.settings,
      name: `n${nodeId}`,
      node_id: nodeId,
      nodes: nodes > 1 ? nodes : undefined,
      labels: { host, ...labels },
      // A host's own name may resolve to loopback there, or to the address of a NAT.
      http: addressText({ host: isIPv6(host) ? "::" : "0.0.0.0", port: httpPort }),
      advertise: host,
      nats: users.map((server) => natsUrlOf(server.host)),
      nats_prefer: nearestHosts(host, inZone).map(natsUrlOf),
    };
    const own: Files = {
      "ca.pem": plain(cluster.trusted),
      "cert.pem": plain(cert),
      "key.pem": secret(key),
      tokens,
      "kvorum.json": plain(json(settings)),
      "nats-server.conf": natsServer,
      "kvorum.service": plain(nodeUnit(each)),
      "kvorum-nats.service": plain(natsUnit(each)),
      "install.sh": script(installScript),
    };
    for (const [name, file] of Object.entries(own)) files[`${host}/${name}`] = file;
  }
  for (const service of archiveServices) {
    const own = archiveServiceFiles(service, added, archiveServiceTokens[service.name]);
    for (const [name, file] of Object.entries(own)) files[`${service.host}/${name}`] = file;
  }
  return files;
}

function archiveServiceFiles(service: ArchiveService, hosts: readonly Host[], token: string): Files {
  const { name, isS3, keys } = service;
  const settings = {
    url: hosts.map(({ host }) => httpUrlOf(host)),
    tls_ca: "/etc/kvorum/ca.pem",
    token,
    encryption_key_file: keys === undefined ? undefined : `/etc/kvorum/${name}.key`,
    ...service.settings,
  };
  return {
    [`${name}.json`]: secret(json(settings)),
    [`kvorum-${name}.service`]: plain(archiveServiceUnit(service)),
    ...(isS3 ? { [`${name}.env`]: secret(variablesTemplate(name)) } : {}),
    ...(keys === undefined ? {} : { [`${name}.key`]: secret(keys) }),
  };
}
