/** The files that are done, the bytes that are in place, and the bytes that have travelled for them. */
export interface Progress {
  files: number;
  bytes: number;
  transferred: number;
}

export interface Listeners {
  progress?: (progress: Progress) => void;
  /** Gets the warnings that otherwise go to `console.warn`, such as why an object travels whole. */
  notice?: (text: string) => void;
}

export class Counter {
  readonly #noticed = new Set<string>();
  total: Progress = { files: 0, bytes: 0, transferred: 0 };

  constructor(private readonly listeners: Listeners) {}

  /** Tells the user something that is no failure, once for each topic. */
  notice(text: string, topic = text): void {
    if (!this.#noticed.has(topic)) (this.listeners.notice ?? console.warn)(text);
    this.#noticed.add(topic);
  }

  travelsWhole(url: string, reason: string): void {
    this.notice(`${url} travels whole, because ${reason}`, reason);
  }

  add({ files = 0, bytes = 0, transferred = 0 }: Partial<Progress>): void {
    const old = this.total;
    this.total = { files: old.files + files, bytes: old.bytes + bytes, transferred: old.transferred + transferred };
    this.listeners.progress?.(this.total);
  }
}
