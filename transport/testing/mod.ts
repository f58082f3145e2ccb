/**
 * The simulated network, for tests and the simulator. Production code must not import it.
 * @module
 */
export { calmLink, type SimLink, SimNetwork } from "./sim-network.ts";
