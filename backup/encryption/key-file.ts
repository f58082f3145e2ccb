/**
 * Reads a file that `age-keygen` wrote. No message quotes a line, which may be a key.
 * @module
 */
import { TextError } from "#runtime";
import { decodeText } from "#runtime/text";
import { PrivateKey } from "./age.ts";
import { isEncrypted, type Key, Keyring } from "./keyring.ts";

export const keysMax = 100;
const keyPrefix = "AGE-SECRET-KEY-1";
const howToCreate = "create one with age-keygen -o FILE";

/** What people pass in place of a key, by the start of its line. */
const mistakes: readonly (readonly [RegExp, string])[] = [
  [/^age1/, "is a public key, which cannot decrypt: pass the file that age-keygen wrote"],
  [/^AGE-(?:SECRET-KEY-PQ|PLUGIN)-/, `is a key of another kind than X25519: ${howToCreate}`],
  [/^-----BEGIN AGE/, "starts an encrypted file: pass the key itself, which age -d prints"],
  [/^(?:-----BEGIN |ssh-)/, `is an SSH or PEM key: ${howToCreate}`],
];

/**
 * @param file - the name for messages
 * @throws TextError
 */
export async function parseKeyFile(file: string, bytes: Uint8Array): Promise<Keyring> {
  if (isEncrypted(bytes))
    throw new TextError(file, undefined, "is encrypted: pass the key itself, which age -d prints");
  const keys: Key[] = [];
  for (const [i, line] of decodeText(file, bytes, /#/).split("\n").entries()) {
    const text = line.replace(/#.*/s, "").trim();
    // `age-keygen >> FILE 2>&1` also appends what the program prints for a terminal.
    if (text === "" || text.startsWith("Public key: age1")) continue;
    if (keys.length === keysMax) throw new TextError(file, i + 1, `more than the limit of ${keysMax} keys`);
    const key = await keyOf(text);
    if (key === undefined) throw new TextError(file, i + 1, whyInvalid(text));
    keys.push(key);
  }
  if (keys.length === 0) throw new TextError(file, undefined, `has no key: ${howToCreate}`);
  return new Keyring(file, keys);
}

async function keyOf(text: string): Promise<Key | undefined> {
  if (!text.startsWith(keyPrefix)) return undefined;
  const { identityToRecipient } = await import("age-encryption");
  // The library verifies the checksum. Its errors quote the key.
  const recipient = await identityToRecipient(text).catch(() => undefined);
  return recipient === undefined ? undefined : { recipient, privateKey: new PrivateKey(text) };
}

function whyInvalid(text: string): string {
  if (text.startsWith(keyPrefix)) return "the key is mistyped or incomplete";
  const [, why] = mistakes.find(([start]) => start.test(text)) ?? [];
  return why ?? `expected a key that starts with ${keyPrefix}, or a comment that starts with #`;
}
