import { parseKeyFile } from "../encryption/key-file.ts";
import type { Keyring } from "../encryption/keyring.ts";

export interface SampleKey {
  readonly recipient: string;
  readonly secret: string;
}

/** Made by `age-keygen` 1.1.1, for tests only. */
export const oldKey: SampleKey = {
  recipient: "age1wadhsrc4auy4mrzygyxty35ethfyc20jgaqnzqk0426ahduupfgsfq2k4j",
  secret: "AGE-SECRET-KEY-1UDLP8659HJCEXAFZ5RTQ450UXJTVLU0KZMNPMPFK94GFT7MWN2KQEZW57Y",
};
export const newKey: SampleKey = {
  recipient: "age182r840m67a7g9gt35tdu3qyanvf448xwg00mzrh03wv06ecn9gpqn985yw",
  secret: "AGE-SECRET-KEY-1RJ5LASPH3W9MFDP5AAKVFJNNQ0YHC0QM9J3G89QX87XU4U053ACQHV36HV",
};

/** The file that `age-keygen >> FILE` leaves. */
export function keyFileOf(...keys: readonly SampleKey[]): string {
  const created = "# created: 2026-12-30T10:05:15Z";
  return keys.map(({ recipient, secret }) => `${created}\n# public key: ${recipient}\n${secret}\n`).join("");
}

export function keyringOf(...keys: readonly SampleKey[]): Promise<Keyring> {
  return parseKeyFile("backup.key", Buffer.from(keyFileOf(...keys)));
}
