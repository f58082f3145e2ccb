import { resolve as resolvePath } from "node:path";
import type { NatsAccess, NatsLogin } from "#transport";
import * as set from "../../args/flags.ts";
import { isLoopback, pair, type Setting, UsageError, type Values } from "../../args/setting.ts";

const loginRemedy = `give NATS a login and pass it, as with --${set.natsTokenFile.flag}, or pass --${set.insecure.flag}`;

/**
 * Every user of NATS can read and write all keys, so a server beyond loopback needs a login.
 * @param checksClients - the listeners require a token or a certificate, which open NATS would bypass
 * @throws UsageError if that login is missing, a flag lacks its counterpart, or there is more than one login
 */
export function natsAccess(values: Values, checksClients: boolean): NatsAccess {
  const access = givenAccess(values);
  const hasLogin = access.login !== undefined || access.tls?.certificate !== undefined;
  if (hasLogin || values.get(set.insecure, false)) return access;
  const remote = values.get(set.nats, []).find((url) => !isLoopback(hostOf(url)));
  if (remote !== undefined)
    throw new UsageError(
      `--nats ${remote}: on a non-loopback address without a login, anyone could read and write: ${loginRemedy}`,
    );
  return checksClients ? { ...access, listenerProblem } : access;
}

function hostOf(url: string): string {
  return new URL(url).hostname.replaceAll(/[[\]]/g, "").toLowerCase();
}

/** By default, nats-server listens on all addresses, also if its clients reach it through loopback. */
function listenerProblem(host: string): string | undefined {
  if (isLoopback(host)) return undefined;
  return `it listens on ${host} without a login, so anyone could read and write: start it with --addr 127.0.0.1, or ${loginRemedy}`;
}

function givenAccess(values: Values): NatsAccess {
  const logins = [
    passwordLogin(values),
    fileLogin(values, "token", set.natsTokenFile),
    fileLogin(values, "nkey", set.natsNkeyFile),
    fileLogin(values, "credentials", set.natsCredentialsFile),
  ].flat();
  const [login] = logins;
  if (logins.length > 1) {
    const given = logins.map(({ by }) => `--nats-${by}-file`);
    throw new UsageError(`${given.join(" and ")} are mutually exclusive: NATS accepts one login`);
  }
  const ca = values.get(set.natsCa);
  const certificate = pair(values, set.natsCert, set.natsKey);
  const tls = {
    ...(values.get(set.natsTlsFirst, false) ? { isHandshakeFirst: true } : {}),
    ...(ca === undefined ? {} : { caFile: resolvePath(ca) }),
    ...(certificate === undefined
      ? {}
      : { certificate: { certFile: resolvePath(certificate[0]), keyFile: resolvePath(certificate[1]) } }),
  };
  return {
    ...(login === undefined ? {} : { login }),
    ...(Object.keys(tls).length === 0 ? {} : { tls }),
  };
}

function passwordLogin(values: Values): readonly NatsLogin[] {
  const given = pair(values, set.natsUser, set.natsPasswordFile);
  return given === undefined ? [] : [{ by: "password", user: given[0], file: resolvePath(given[1]) }];
}

function fileLogin(
  values: Values,
  by: Exclude<NatsLogin["by"], "password">,
  setting: Setting<string>,
): readonly NatsLogin[] {
  const file = values.get(setting);
  return file === undefined ? [] : [{ by, file: resolvePath(file) }];
}
