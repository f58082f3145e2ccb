import type { TxnRequest } from "#router/routing";
import type { NodeProcess } from "../cluster/assembly.ts";

/** A `node` hook that rewrites every transaction that the node's router runs. */
export function rewritingTxns(change: (txn: TxnRequest) => TxnRequest): (node: NodeProcess) => void {
  return ({ router: { transactions } }) => {
    const run = transactions.run.bind(transactions);
    transactions.run = ({ intent, ...rest }) =>
      run({ ...rest, intent: { ...intent, txn: change(intent.txn) } });
  };
}
