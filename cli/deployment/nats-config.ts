/**
 * The configuration of a cluster's NATS servers, and its secrets.
 * @module
 */
import { randomBytes } from "node:crypto";
import { isIP } from "node:net";
import { addressText } from "#node/config";

/** The NATS user that a certificate for `host` maps to. */
export interface NatsUser {
  /** A DNS name, or an IP address as it was typed, without brackets. */
  readonly host: string;
  /** Its addresses in NATS subjects: the IDs of its nodes, or `x` followed by a router's name. */
  readonly addresses: readonly string[];
}

/** The servers' `max_pending`, from which the nodes derive their windows (R28). */
export const maxPendingMebibytes = 256;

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
max_pending: ${maxPendingMebibytes}MB
# Drop a broken client or route within five seconds, and one that blocks a write after one second.
# Until then, a slow consumer can delay its publishers, much less so from nats-server 2.10.27 on.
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
