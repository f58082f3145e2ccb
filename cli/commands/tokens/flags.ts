import {
  bytesSetting,
  durationSetting,
  integerSetting,
  plainDuration,
  type Setting,
  textSetting,
} from "../../args/setting.ts";

/** Also accepts `word`, which removes the limit and is sent as null. */
function removable(setting: Setting<number>, word: string): Setting<number | null> {
  return { ...setting, parse: (texts) => (texts.at(-1) === word ? null : setting.parse(texts)) };
}

const grantPattern = /^(metrics|read|backup|write|admin)(?:@([a-z0-9_-]+)(?::(.+))?)?$/s;

const grantText = textSetting(
  {
    flag: "grant",
    value: "GRANT",
    help: "ROLE, ROLE@KEYSPACE or ROLE@KEYSPACE:PREFIX, where ROLE is metrics, read, backup, write or admin; may repeat",
  },
  (text) =>
    grantPattern.test(text)
      ? undefined
      : `expected metrics, read, backup, write or admin, then optionally @KEYSPACE or @KEYSPACE:PREFIX, as in write@default:billing/, got ${JSON.stringify(text)}`,
);

type Grant = Readonly<Record<"role" | "keyspace" | "prefix", string | undefined>>;

/** Unlike other lists, it is not split at commas, which a prefix may contain. */
export const grants: Setting<readonly Grant[]> = {
  ...grantText,
  repeats: true,
  parse: (texts) =>
    texts.map((text) => {
      const [, role, keyspace, prefix] = grantPattern.exec(grantText.parse([text])) ?? [];
      return { role, keyspace, prefix };
    }),
};

export const tokenTtl: Setting<number | null> = removable(
  durationSetting({ flag: "ttl", value: "TIME", help: "the token expires after TIME from now, or never" }),
  "never",
);
export const requestsPerS: Setting<number | null> = removable(
  integerSetting(
    {
      flag: "requests-per-s",
      value: "N",
      help: "the token's request rate in the whole cluster, or unlimited",
    },
    1,
    1e12,
  ),
  "unlimited",
);
export const bytesPerS: Setting<number | null> = removable(
  bytesSetting(
    { flag: "bytes-per-s", value: "SIZE", help: "the token's byte rate in the whole cluster, or unlimited" },
    1,
  ),
  "unlimited",
);
const overlapText = textSetting(
  {
    flag: "overlap",
    value: "TIME",
    help: "with rotate, how long the replaced secret stays valid: 0s to 30d",
  },
  (text) =>
    plainDuration(text) !== undefined
      ? undefined
      : `expected a duration such as 0s or 1h, got ${JSON.stringify(text)}`,
);
export const overlap: Setting<string | undefined> = {
  ...overlapText,
  parse: (texts) => plainDuration(overlapText.parse(texts)),
};

export const tokenSettings: readonly Setting<unknown>[] = [
  grants,
  tokenTtl,
  requestsPerS,
  bytesPerS,
  overlap,
];
