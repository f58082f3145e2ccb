const tokensMax = 100;

/** Asking twice is for silence, not for load: a tenth as often as answers come, and a few at once (R42). */
export class Budget {
  #tokens = tokensMax;

  answered(): void {
    if (this.#tokens < tokensMax) this.#tokens += 0.1;
  }

  take(): boolean {
    if (this.#tokens < 1) return false;
    this.#tokens -= 1;
    return true;
  }
}
