// Limits the requests in flight, because each needs a connection of its own.

const REQUESTS_MAX = 64;

export class Turns {
  #free = REQUESTS_MAX;
  /** In the order of arrival. */
  readonly #waiting = new Set<(granted: boolean) => void>();

  /** Resolves to false if the time runs out or the signal is aborted first. Otherwise `release` must follow. */
  acquire(timeoutMs: number, signal?: AbortSignal): Promise<boolean> {
    if (this.#free > 0) {
      this.#free--;
      return Promise.resolve(true);
    }
    return new Promise((resolve) => {
      const end = (granted: boolean) => {
        this.#waiting.delete(end);
        clearTimeout(timer);
        signal?.removeEventListener("abort", giveUp);
        resolve(granted);
      };
      const giveUp = () => {
        end(false);
      };
      const timer = setTimeout(giveUp, timeoutMs);
      signal?.addEventListener("abort", giveUp);
      this.#waiting.add(end);
    });
  }

  release(): void {
    const [next] = this.#waiting;
    if (next) next(true);
    else this.#free++;
  }
}
