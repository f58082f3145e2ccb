/**
 * The checker of histories, which `kvorum demo` ships without the rest of the simulator.
 * @module
 */
export {
  type Call,
  type CallResponse,
  History,
  type HistoryCondition,
  isRead,
  type Operation,
} from "./history.ts";
export { checkRegister } from "./linearizability.ts";
