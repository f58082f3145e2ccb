import { type Kvorum, op, when } from "kvorum";

/** Writes the invoices of each month. Only one process runs this at a time. */
export async function writeInvoices(kv: Kvorum, months: readonly string[]): Promise<void> {
  await using lock = await kv.lock("{invoices}lock", { ttl: "10s", wait: "1m" });
  for (const month of months) {
    lock.lost.throwIfAborted();
    await save(kv, month, lock.fence);
  }
}

/** Writes one month's invoices, provided that the lock still has this fence. */
export async function save(kv: Kvorum, month: string, fence: number): Promise<void> {
  const { succeeded } = await kv.txn({
    if: [when.revision("{invoices}lock", fence)],
    then: [op.put(`{invoices}${month}`, { written: true })],
  });
  if (!succeeded) throw new Error("another process holds the lock");
}
