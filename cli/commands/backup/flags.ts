import type { HostPort } from "#node/config";
import { at, consistent, snapshot } from "../../args/flags.ts";
import {
  addressSetting,
  choiceSetting,
  durationSetting,
  requireCommandLine,
  type Setting,
  switchSetting,
  type TimeArgument,
  textSetting,
  timeSetting,
  UsageError,
  type Values,
} from "../../args/setting.ts";

export const inconsistent: Setting<boolean> = switchSetting({
  flag: "inconsistent",
  help: "read each shard at its own time, which can split a transaction; such a backup resumes after a failure",
});
export const merge: Setting<boolean> = switchSetting({
  flag: "merge",
  help: "put the keys that are missing or older, and keep later writes; the result can mix two times",
});

/** @throws UsageError if `--inconsistent` comes from a variable or a file, or contradicts another flag */
export function isInconsistent(values: Values, command: string): boolean {
  if (!values.get(inconsistent, false)) return false;
  requireCommandLine(values, command, [inconsistent]);
  const other = [consistent, at, snapshot].find((setting) => values.get<unknown>(setting, false) !== false);
  if (other === undefined) return true;
  throw new UsageError(`${command}: --inconsistent excludes --${other.flag}`);
}

export const withoutTokens: Setting<boolean> = switchSetting({
  flag: "without-tokens",
  help: "omit the stored tokens, which need the role backup or admin; with verify, accept an archive that lacks them",
});

export const follow: Setting<boolean> = switchSetting({
  flag: "follow",
  help: "keep running, and archive every change, so that any time can be restored",
});
export const keep: Setting<number> = durationSetting({
  flag: "keep",
  value: "TIME",
  help: "with --follow, keep the last TIME restorable, such as 14d, and delete the rest (default: keep everything)",
});
export const baseEvery: Setting<number> = durationSetting({
  flag: "base-every",
  value: "TIME",
  help: "with --follow, store a new base of each keyspace after TIME (default 1d, or --keep if that is less)",
});
export const interval: Setting<number> = durationSetting({
  flag: "interval",
  value: "TIME",
  help: "with --follow, store the latest changes after TIME (default 500ms; 200ms to 1m)",
});
export const metrics: Setting<HostPort> = addressSetting({
  flag: "metrics",
  value: "HOST:PORT",
  help: "with --follow, serve /metrics, /healthz and /readyz at this address, such as 127.0.0.1:7490",
});

export const followSettings: readonly Setting<unknown>[] = [follow, keep, baseEvery, interval, metrics];

export const encryptionKeyFile: Setting<string> = textSetting(
  {
    flag: "encryption-key-file",
    value: "FILE",
    help: "encrypt and decrypt with the keys in FILE, which age-keygen writes; its last key encrypts",
  },
  // Every other message would quote the key as the file's name.
  (text) => (/AGE-SECRET-KEY-/i.test(text) ? "expected the name of a file, not the key itself" : undefined),
);
export const s3Sse: Setting<string> = choiceSetting(
  {
    flag: "s3-sse",
    value: "ALGORITHM",
    help: "request server-side encryption of each written object: AES256, aws:kms or aws:kms:dsse",
  },
  ["AES256", "aws:kms", "aws:kms:dsse"],
);
export const s3SseKmsKeyId: Setting<string> = textSetting(
  { flag: "s3-sse-kms-key-id", value: "ID", help: "use this KMS key for it; implies --s3-sse aws:kms" },
  (text) => (/^[!-~]+$/.test(text) ? undefined : "expected the id, ARN or alias of a KMS key"),
);
export const s3Addressing: Setting<"path" | "virtual"> = choiceSetting(
  {
    flag: "s3-addressing",
    value: "path|virtual",
    help: "put the bucket in the path of each request (default), or in its host name",
  },
  ["path", "virtual"],
);

export const s3Settings: readonly Setting<unknown>[] = [s3Sse, s3SseKmsKeyId, s3Addressing];
/** The settings of every command that reads or writes a backup or an archive. */
export const storeSettings: readonly Setting<unknown>[] = [encryptionKeyFile, ...s3Settings];

export const rebuildAt: Setting<TimeArgument> = timeSetting({
  flag: "at",
  value: "TIME",
  help: "rebuild an archive's state at TIME, such as 2026-03-01T12:00:00Z or 10m (default: its latest)",
});
export const replaceRebuild: Setting<boolean> = switchSetting({
  flag: "overwrite",
  help: "replace the data of an unfinished rebuild from another source",
});
export const whileUnfinished: Setting<boolean> = switchSetting({
  flag: "force",
  help: "open although a rebuild has not finished, so that the data is incomplete",
});
