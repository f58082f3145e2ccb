import { resolve as resolvePath } from "node:path";
import type { NatsAccess, NatsLogin } from "#transport";
import * as set from "../../args/flags.ts";
import { pair, type Setting, UsageError, type Values } from "../../args/setting.ts";

/** @throws UsageError if a flag lacks its counterpart, or if there is more than one login */
export function natsAccess(values: Values): NatsAccess {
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
