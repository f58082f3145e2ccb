import { randomBytes } from "node:crypto";
import { isIP, isIPv4 } from "node:net";
import { addressText } from "#node/config";
import { cluster, hostNodesMax, natsClient } from "../../args/flags.ts";
import { canonicalIpv6, UsageError } from "../../args/setting.ts";
import type { Run } from "../../command.ts";
import { exitCodes } from "../../exit-codes.ts";

/** The NATS user that a certificate for `host` maps to. */
export interface NatsUser {
  /** A DNS name, or an IP address as it was typed, without brackets. */
  readonly host: string;
  /** Its addresses in NATS subjects: the IDs of its nodes, or `x` followed by a router's name. */
  readonly addresses: readonly string[];
}

/** `kvorum nats-config` */
export const natsConfig: Run = ({ values, args, io }) => {
  const name = values.get(cluster);
  if (name === undefined) throw new UsageError(`--${cluster.flag} is required: ${cluster.help}`);
  const servers = args.map((text, at) => userOf(text, String(at + 1)));
  const users = [...servers, ...values.get(natsClient, []).map((text) => userOf(text))];
  for (const [at, { host, addresses }] of users.entries()) {
    const other = users
      .slice(0, at)
      .find(
        (user) =>
          identityOf(user.host) === identityOf(host) ||
          user.addresses.some((each) => addresses.includes(each)),
      );
    if (other !== undefined)
      throw new UsageError(`${other.host} and ${host} have the same host or the same ID`);
  }
  io.out(natsConfiguration(name, servers, users, newSecret()));
  return Promise.resolve(exitCodes.ok);
};

function identityOf(host: string): string {
  return canonicalIpv6(host) ?? host.toLowerCase();
}

/** Parses `HOST[=WHO]`. @param nodeId - the default for WHO @throws UsageError */
function userOf(text: string, nodeId?: string): NatsUser {
  const [typed = "", who = nodeId, ...rest] = text.split("=");
  const host = typed.replace(/^\[(.*:.*)\]$/, "$1");
  const isName = /^(?=.*[a-z])[a-z0-9]([a-z0-9.-]*[a-z0-9])?$/i.test(host);
  if (!(isName || isIPv4(host) || canonicalIpv6(host) !== undefined) || rest.length > 0)
    throw new UsageError(
      `expected a host name or an IP address, without a port or zone, got ${JSON.stringify(text)}`,
    );
  if (who !== undefined && /^[1-9]\d{0,5}$/.test(who)) return { host, addresses: [who] };
  const [, first, last] = /^([1-9]\d{0,5})-([1-9]\d{0,5})$/.exec(who ?? "")?.map(Number) ?? [];
  if (first !== undefined && last !== undefined) {
    const length = last - first + 1;
    if (length < 1 || length > hostNodesMax)
      throw new UsageError(
        `expected an ascending range of at most ${hostNodesMax} IDs, got ${JSON.stringify(text)}`,
      );
    return { host, addresses: Array.from({ length }, (_, at) => String(first + at)) };
  }
  if (who !== undefined && nodeId === undefined && /^[a-z][a-z0-9_-]{0,62}$/.test(who))
    return { host, addresses: [`x${who}`] };
  const wanted = nodeId === undefined ? "HOST=N for node N, or HOST=NAME for a router" : "HOST=N for node N";
  throw new UsageError(`expected ${wanted}, got ${JSON.stringify(text)}`);
}

/** 256 random bits in hexadecimal. */
export function newSecret(): string {
  return randomBytes(32).toString("hex");
}

/** @returns the secret in a file of `natsConfiguration`, or undefined if it has none */
export function routeSecretOf(configuration: string): string | undefined {
  return /user: server, password: "(\w+)"/.exec(configuration)?.[1];
}

/**
 * One file serves all hosts: nats-server ignores the route to itself, and identifies clients by their
 * certificates.
 * @param secret - the password of routes. A route may publish on any subject, so a node's certificate alone
 *   must not be enough to open one.
 */
export function natsConfiguration(
  name: string,
  servers: readonly NatsUser[],
  users: readonly NatsUser[],
  secret: string,
): string {
  const hosts = servers.map(({ host }) => host);
  const tls = (verify: string): string => `tls {
    cert_file: "/etc/kvorum/cert.pem"
    key_file: "/etc/kvorum/key.pem"
    ca_file: "/etc/kvorum/ca.pem"
    ${verify}: true
  }`;
  return `# nats-server configuration for the Kvorum cluster ${name}. Install it on ${hosts.join(", ")}, readable only by the nats-server user.
port: 4222
max_pending: 256MB
# Detect a broken connection within five seconds, and do not let a slow consumer block others.
ping_interval: "1s"
ping_max: 2
write_deadline: "1s"
${tls("verify_and_map")}
authorization {
  # Nodes and routers, identified by the DNS name or subject of their certificates. Each may use only its own address.
  users: [
${users.map((user) => userLines(name, user)).join("")}  ]
}
cluster {
  name: "${name}"
  port: 6222
  authorization { user: server, password: "${secret}" }
  ${tls("verify")}
  routes: [
${hosts.map((host) => `    "nats-route://server:${secret}@${addressText({ host, port: 6222 })}"\n`).join("")}  ]
}
`;
}

/**
 * Adds users to a file of `natsConfiguration`, in place of any with the same host.
 * @returns undefined if the file has no list of users
 */
export function withNatsUsers(
  configuration: string,
  cluster: string,
  users: readonly NatsUser[],
): string | undefined {
  const list = /^[ \t]*users[ \t]*[:=]?[ \t]*\[.*\n/m;
  if (!list.test(configuration)) return undefined;
  const names = users.map(({ host }) => userNameOf(host));
  return configuration
    .replaceAll(
      /^[ \t]*\{\s*user: "([^"]*)",?\s*permissions: \{[^{}]*\}\s*\},?\n/gm,
      (block, name: string) => (names.includes(name) ? "" : block),
    )
    .replace(list, (line) => line + users.map((user) => userLines(cluster, user)).join(""));
}

/** nats-server maps a certificate to a user by its DNS names or its subject, but not by its IP addresses. */
function userNameOf(host: string): string {
  return isIP(host) === 0 ? host : `CN=${host}`;
}

function userLines(cluster: string, { host, addresses }: NatsUser): string {
  const publish = addresses.flatMap((each) => [
    `kvorum.${cluster}.*.${each}`,
    `kvorum-bulk.${cluster}.*.${each}`,
  ]);
  const subscribe = addresses.flatMap((each) => [
    `kvorum.${cluster}.${each}.*`,
    `kvorum-bulk.${cluster}.${each}.*`,
  ]);
  // Only nodes respond to join requests.
  if (!addresses.some((each) => each.startsWith("x"))) subscribe.push(`kvorum.${cluster}.join.*`);
  return `    { user: "${userNameOf(host)}", permissions: {
      publish: ${JSON.stringify(publish)}
      subscribe: ${JSON.stringify(subscribe)}
    } }
`;
}
