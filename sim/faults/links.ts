import type { SimLink, SimNetwork } from "#transport/testing";

/** A fault on some network links. Later faults override earlier ones. */
export interface LinkFault {
  readonly applies: (from: string, to: string) => boolean;
  readonly link: Partial<SimLink>;
}

/** Tracks all active link faults, so that one can end without ending the others. */
export class Links {
  readonly #network: SimNetwork;
  readonly #hosts: () => readonly string[];
  #defaultLink: SimLink;
  #faults: LinkFault[] = [];

  constructor(network: SimNetwork, defaultLink: SimLink, hosts: () => readonly string[]) {
    this.#network = network;
    this.#defaultLink = defaultLink;
    this.#hosts = hosts;
    network.setDefaultLink(defaultLink);
  }

  /** Sets the behaviour of links that have no fault. */
  setDefault(link: SimLink): void {
    this.#defaultLink = link;
    this.#network.setDefaultLink(link);
    this.refresh();
  }

  /** @returns a function that ends the fault */
  add(fault: LinkFault): () => void {
    this.#faults.push(fault);
    this.refresh();
    return () => {
      this.#faults = this.#faults.filter((other) => other !== fault);
      this.refresh();
    };
  }

  /** Recomputes all links. Must also be called after a host is added. */
  refresh(): void {
    const hosts = this.#hosts();
    for (const from of hosts) {
      for (const to of hosts) {
        const link = { ...this.#defaultLink };
        for (const fault of this.#faults) if (fault.applies(from, to)) Object.assign(link, fault.link);
        this.#network.setLink(from, to, link);
      }
    }
  }
}
