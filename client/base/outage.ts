/** The key of an option that only the client itself sets. */
export const onOutage: unique symbol = Symbol("onOutage");

export interface OutageOption {
  /**
   * Called whenever an attempt fails because its shard is unavailable (R111).
   * @returns false if the call must fail instead of waiting for the shard
   */
  readonly [onOutage]?: () => boolean;
}
