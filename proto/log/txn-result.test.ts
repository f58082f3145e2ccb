import { expect, it } from "vitest";
import { encode } from "../codec/msgpack.ts";
import { encodeTxnResponse } from "./txn-result.ts";

it.each([1, 2 ** 32 - 1, 2 ** 32, 1_798_270_343_816_016, Number.MAX_SAFE_INTEGER])(
  "the response to one put at revision %d has the bytes that earlier builds store (R38)",
  (revision) => {
    const bytes = encodeTxnResponse(
      { kind: "applied", succeeded: true, results: [{ kind: "put", revision }] },
      "independent",
    );
    expect(bytes).toEqual(encode([5, [[1, revision]]]));
  },
);
