import { badParameter } from "../base/errors.ts";
import { anyValue } from "./codec.ts";

/**
 * A lock, queue or collection stores keys of its own under the prefix of its view. A codec says that every
 * value there has one type, so the view's scans would fail at those keys, and its counts include them (R66).
 * @param codec - that of the view
 * @throws KvorumError `bad_parameter` unless it is the default
 */
export function checkUntyped(method: string, codec: unknown): void {
  if (codec === anyValue) return;
  throw badParameter(
    `${method}: the view has a codec, and this call would store other keys among its values; make the call ` +
      "on the client, or on a view of another prefix. at(prefix) without a codec opens what is stored here",
  );
}
