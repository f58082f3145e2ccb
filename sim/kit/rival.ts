import { outsideTransaction } from "#client";

/**
 * Makes a client stand for another process in a test: its writes, and those of what it opens, are permitted
 * inside a transaction's function, where they cause a conflict.
 */
export function asRival<T extends object>(client: T): T {
  return new Proxy(client, {
    get(target, name) {
      const member: unknown = Reflect.get(target, name);
      if (typeof member !== "function") return member;
      return (...args: unknown[]) => {
        const result: unknown = outsideTransaction(() => member.apply(target, args));
        return typeof result === "object" && result !== null && !("then" in result)
          ? asRival(result)
          : result;
      };
    },
  });
}
