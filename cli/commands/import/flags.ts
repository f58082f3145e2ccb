import { choiceSetting, integerSetting, listSetting, type Setting, textSetting } from "../../args/setting.ts";

const formats = ["kvorum", "consul", "etcd", "csv", "tsv"] as const;
export type Format = (typeof formats)[number];
/** What stops an import, unless `--allow` names it. */
const risks = [
  "repeats",
  "invalid_json",
  "padded_keys",
  "column_names",
  "empty",
  "merge",
  "long_ttl",
  "incomplete",
] as const;
export type Risk = (typeof risks)[number];
/** Limit of the lines of a title, and of the rows of a footer, which wait in memory. */
export const skippedMax = 100;

export const format: Setting<Format> = choiceSetting(
  { flag: "format", value: "FORMAT", help: `format of the file: ${formats.join(", ")} (default: detected)` },
  formats,
);
export const keyPrefix: Setting<string> = textSetting({
  flag: "prefix",
  value: "PREFIX",
  help: "put PREFIX before every key; valid only on the command line",
});
export const contentType: Setting<string> = textSetting({
  flag: "content-type",
  value: "TYPE",
  help: "media type for values that have none, such as text/plain or application/json; valid only on the command line",
});
export const encoding: Setting<string> = textSetting(
  {
    flag: "encoding",
    value: "NAME",
    help: "encoding of the file, such as windows-1252 (default: UTF-8); a byte order mark overrides it",
  },
  (text) =>
    isEncoding(text)
      ? undefined
      : `expected an encoding such as windows-1252 or shift_jis, got ${JSON.stringify(text)}`,
);
export const keyColumn: Setting<string> = textSetting({
  flag: "key-column",
  value: "NAME",
  help: "read CSV or TSV, and take the keys from this column",
});
export const valueColumn: Setting<string> = textSetting({
  flag: "value-column",
  value: "NAME",
  help: "store the text of this column (default: the row as a JSON object)",
});
export const columns: Setting<readonly string[]> = listSetting({
  flag: "columns",
  value: "NAMES",
  help: "name the columns of a table that has no header",
});
export const quoting: Setting<"rfc4180" | "none"> = choiceSetting(
  {
    flag: "quoting",
    value: "STYLE",
    help: "rfc4180: quotes enclose cells; none: quotes are text (default: rfc4180, but no cell may consist of complete rows)",
  },
  ["rfc4180", "none"],
);
export const skipLines: Setting<number> = integerSetting(
  { flag: "skip-lines", value: "N", help: "skip N lines above a table (default: those of a title)" },
  0,
  skippedMax,
);
export const skipFooter: Setting<number> = integerSetting(
  {
    flag: "skip-footer",
    value: "N",
    help: "skip the last N rows of a table, such as totals; 0 imports a last row that starts with Total",
  },
  0,
  skippedMax,
);
export const skip: Setting<readonly string[]> = listSetting({
  flag: "skip",
  value: "KINDS",
  help: "leave out these kinds of keys, which cannot be imported, such as hash or leased",
});
export const skipFields: Setting<readonly string[]> = listSetting({
  flag: "skip-fields",
  value: "NAMES",
  help: "ignore these unknown fields of JSON records",
});
export const allow: Setting<readonly string[]> = listSetting(
  {
    flag: "allow",
    value: "RISKS",
    help: `import in spite of ${risks.join(", ")}; with repeats, the last row of a key stays`,
  },
  (text) =>
    risks.some((risk) => risk === text)
      ? undefined
      : `expected ${risks.join(", ")}; got ${JSON.stringify(text)}`,
);
export const redisTls: Readonly<Record<"ca" | "cert" | "key", Setting<string>>> = {
  ca: textSetting({ flag: "source-tls-ca", value: "FILE", help: "verify a rediss:// source with this CA" }),
  cert: textSetting({
    flag: "source-tls-cert",
    value: "FILE",
    help: "present this certificate to a rediss:// source",
  }),
  key: textSetting({ flag: "source-tls-key", value: "FILE", help: "private key of --source-tls-cert" }),
};

export const tableSettings: readonly Setting<unknown>[] = [
  keyColumn,
  valueColumn,
  columns,
  quoting,
  skipLines,
  skipFooter,
];
export const redisTlsSettings: readonly Setting<unknown>[] = Object.values(redisTls);
export const importSettings: readonly Setting<unknown>[] = [
  keyPrefix,
  contentType,
  format,
  encoding,
  skip,
  skipFields,
  allow,
  ...tableSettings,
  ...redisTlsSettings,
];

function isEncoding(label: string): boolean {
  try {
    new TextDecoder(label);
    return true;
  } catch {
    return false;
  }
}
