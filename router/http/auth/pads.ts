import { createHash } from "node:crypto";
import type { Random } from "#runtime";
import { Problem } from "../api/problem.ts";

/** The longest token that can be masked. Its pad stays within the 16 KiB of headers that clients accept. */
const padBytesMax = 4_096;
const maskedForm = /^([0-9a-f]+)\.(\d{1,15})\.((?:[0-9a-f]{2})*)$/;

/**
 * One-time pads, with which a client masks its token for this process alone (R123). A pad follows from its
 * serial number and a secret that ends with the process, so none is stored. Each serial number is issued
 * once, so another server that receives a masked token cannot obtain its pad.
 */
export class TokenPads {
  readonly #random: Random;
  #identity: { readonly id: string; readonly secret: string } | undefined;
  #issued = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  /**
   * @param length - the request's `Kvorum-Pad`
   * @returns `PROCESS.SERIAL.PAD`
   * @throws Problem bad_parameter
   */
  issue(length: string): string {
    if (!/^\d{1,4}$/.test(length) || Number(length) > padBytesMax)
      throw new Problem("bad_parameter", `Kvorum-Pad must be a number of bytes from 0 to ${padBytesMax}`);
    this.#identity ??= { id: this.#random.hex(8), secret: this.#random.hex(32) };
    const { id, secret } = this.#identity;
    const serial = String(++this.#issued);
    return `${id}.${serial}.${padOf(secret, serial, Number(length)).toString("hex")}`;
  }

  /**
   * The token is not parsed, because an error about its form would tell the holder of a masked token
   * something about the bytes that it has altered.
   * @param masked - the request's `Kvorum-Masked-Token`
   * @returns undefined if the client has no token
   * @throws Problem bad_parameter; misdirected if another process has issued the pad
   */
  unmask(masked: string): string | undefined {
    const [, id, serial = "", digits] = maskedForm.exec(masked) ?? [];
    if (digits === undefined || digits.length > 2 * padBytesMax)
      throw new Problem("bad_parameter", "Kvorum-Masked-Token must have the form of a Kvorum-Pad of /readyz");
    if (digits === "") return undefined;
    const identity = this.#identity;
    if (identity === undefined || id !== identity.id)
      throw new Problem(
        "misdirected",
        "the token was masked for another process; get a new pad from /readyz",
      );
    const bytes = Buffer.from(digits, "hex");
    const pad = padOf(identity.secret, serial, bytes.length);
    for (let i = 0; i < bytes.length; i++) bytes[i] = bytes.readUInt8(i) ^ pad.readUInt8(i);
    return bytes.toString("latin1");
  }
}

function padOf(secret: string, serial: string, bytes: number): Buffer {
  return createHash("shake256", { outputLength: bytes }).update(`${secret}.${serial}`).digest();
}
