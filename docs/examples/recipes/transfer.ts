import { counter, type Kvorum } from "kvorum";

/** Moves an amount between two accounts. @returns the balance that is left */
export function transfer(kv: Kvorum, from: string, to: string, amount: number): Promise<number> {
  return kv.transaction(async (tx) => {
    if (!(amount > 0)) throw new RangeError(`the amount must be positive, not ${amount}`);
    const accounts = tx.at("accounts/", counter);
    const balance = (await accounts.get(from))?.value ?? 0;
    if (balance < amount) throw new Error(`${from} has only ${balance}`);
    accounts.put(from, balance - amount);
    accounts.increment(to, amount);
    return balance - amount;
  });
}
