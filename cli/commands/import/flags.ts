import { choiceSetting, listSetting, type Setting, textSetting } from "../../args/setting.ts";

const formats = ["kvorum", "consul", "etcd", "csv", "tsv"] as const;
export type Format = (typeof formats)[number];

export const format: Setting<Format> = choiceSetting(
  { flag: "format", value: "FORMAT", help: `format of the file: ${formats.join(", ")} (default: detected)` },
  formats,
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
export const redisTls: Readonly<Record<"ca" | "cert" | "key", Setting<string>>> = {
  ca: textSetting({ flag: "source-tls-ca", value: "FILE", help: "verify a rediss:// source with this CA" }),
  cert: textSetting({
    flag: "source-tls-cert",
    value: "FILE",
    help: "present this certificate to a rediss:// source",
  }),
  key: textSetting({ flag: "source-tls-key", value: "FILE", help: "private key of --source-tls-cert" }),
};

export const tableSettings: readonly Setting<unknown>[] = [keyColumn, valueColumn, columns];
export const redisTlsSettings: readonly Setting<unknown>[] = Object.values(redisTls);
export const importSettings: readonly Setting<unknown>[] = [format, ...tableSettings, ...redisTlsSettings];
