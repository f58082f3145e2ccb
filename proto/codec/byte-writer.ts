const slabBytes = 64 * 1024;
const spareBytesMin = 4 * 1024;

/**
 * Writes consecutive message bodies into shared slabs, so that a body needs no allocation of its own. `take`
 * returns the bytes written since the previous `take`; they are never overwritten. Numbers are little-endian.
 */
export class ByteWriter {
  #slab: Buffer = noSlab;
  #view: DataView = new DataView(new ArrayBuffer(0));
  #start = 0;
  #at = 0;

  /** Bytes written since the last `take`. */
  get length(): number {
    return this.#at - this.#start;
  }

  /** Returns the bytes written since the last `take`, as a view of the slab. */
  take(): Uint8Array {
    const body = this.#slab.subarray(this.#start, this.#at);
    this.#start = this.#at;
    return body;
  }

  /** Like `take`, but returns a copy. For a long-lived body, which would otherwise pin the whole slab. */
  takeCopy(): Uint8Array {
    const body = Uint8Array.prototype.slice.call(this.#slab, this.#start, this.#at);
    this.#at = this.#start;
    return body;
  }

  u8(value: number): void {
    this.reserve(1);
    this.#view.setUint8(this.#at, value);
    this.#at += 1;
  }

  u16(value: number): void {
    this.reserve(2);
    this.#view.setUint16(this.#at, value, true);
    this.#at += 2;
  }

  u32(value: number): void {
    this.reserve(4);
    this.#view.setUint32(this.#at, value, true);
    this.#at += 4;
  }

  /** An integer from 0 to 2^48 - 1, in six bytes. */
  u48(value: number): void {
    this.reserve(6);
    this.#view.setUint32(this.#at, value, true);
    this.#view.setUint16(this.#at + 4, value / 2 ** 32, true);
    this.#at += 6;
  }

  /** A non-negative safe integer, in eight bytes. */
  u64(value: number): void {
    this.reserve(8);
    this.#view.setUint32(this.#at, value, true);
    this.#view.setUint32(this.#at + 4, value / 2 ** 32, true);
    this.#at += 8;
  }

  /** Writes `value` as UTF-8 and returns its length in bytes. */
  text(value: string): number {
    this.reserve(3 * value.length);
    const slab = this.#slab;
    const start = this.#at;
    for (let i = 0; i < value.length; i++) {
      const code = value.charCodeAt(i);
      if (code >= 0x80) {
        this.#at += slab.write(value, start, "utf8");
        return this.#at - start;
      }
      slab[start + i] = code;
    }
    this.#at += value.length;
    return value.length;
  }

  bytes(value: Uint8Array): void {
    this.reserve(value.length);
    this.#slab.set(value, this.#at);
    this.#at += value.length;
  }

  /** Overwrites a number at offset `at` of the current body, such as a count known only at the end. */
  setU8(at: number, value: number): void {
    this.#view.setUint8(this.#start + at, value);
  }

  setU32(at: number, value: number): void {
    this.#view.setUint32(this.#start + at, value, true);
  }

  /** Makes room for this many bytes. A caller that knows a large size thus avoids copies as it writes. */
  reserve(bytes: number): void {
    if (this.#at + bytes > this.#slab.length) this.#grow(bytes);
  }

  #grow(bytes: number): void {
    const pending = this.#slab.subarray(this.#start, this.#at);
    // The few bytes that follow a large field must not cause another copy of it.
    const spareBytes = Math.max(pending.length, spareBytesMin);
    const slab = Buffer.allocUnsafeSlow(Math.max(slabBytes, pending.length + bytes + spareBytes));
    slab.set(pending);
    this.#slab = slab;
    this.#view = new DataView(slab.buffer, slab.byteOffset, slab.byteLength);
    this.#at = pending.length;
    this.#start = 0;
  }
}

const noSlab = Buffer.alloc(0);
