import type { Kvorum, Lock } from "kvorum";

/** Writes the invoices of each month. Only one process runs this at a time. */
export async function writeInvoices(kv: Kvorum, months: readonly string[]): Promise<void> {
  await using lock = await kv.lock("{invoices}lock", { ttl: "10s", wait: "1m" });
  for (const month of months) await save(kv, month, lock);
}

/** Writes one month's invoices. @throws KvorumError `conflict` if the lock is lost */
export function save(kv: Kvorum, month: string, lock: Lock): Promise<void> {
  return kv.transaction((tx) => {
    tx.guard(lock);
    tx.put(`{invoices}${month}`, { written: true });
  });
}
