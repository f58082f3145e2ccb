import type { SimRouter } from "../cluster/sim-router.ts";
import type { World } from "../cluster/world.ts";
import type { RouterFault } from "./store-faults.ts";

/** @returns a function that ends the fault, or undefined if the router is not running */
export function injectRouterFault(
  world: World,
  router: SimRouter,
  fault: RouterFault,
): (() => void) | undefined {
  const { gate } = router;
  if (gate === undefined || !router.alive) return undefined;
  let cancelLater = (): void => {};
  const cancel = gate.after(fault.afterPackets, () => {
    world.trace.note(world.clock.nowMs(), `FAULT ${fault.kind} on ${router.name}`);
    // The gate stops the rest of this step at once. The process itself cannot be stopped from inside its own
    // callback.
    gate.close();
    if (fault.kind === "routerDelay") return;
    cancelLater = world.clock.after(0, () => (fault.kind === "routerCrash" ? router.kill() : router.pause()));
  });
  return () => {
    cancel();
    cancelLater();
    if (router.gate === gate) gate.open();
    router.resume();
    router.start();
  };
}
