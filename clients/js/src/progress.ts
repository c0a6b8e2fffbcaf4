/** The files that are done, the bytes that are in place, and the bytes that have travelled for them. */
export interface Progress {
  files: number;
  bytes: number;
  transferred: number;
}

export class Counter {
  total: Progress = { files: 0, bytes: 0, transferred: 0 };

  constructor(private readonly report?: (progress: Progress) => void) {}

  add({ files = 0, bytes = 0, transferred = 0 }: Partial<Progress>): void {
    const old = this.total;
    this.total = { files: old.files + files, bytes: old.bytes + bytes, transferred: old.transferred + transferred };
    this.report?.(this.total);
  }
}
