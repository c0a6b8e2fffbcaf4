import { hex } from "./bytes.js";
import type { Store } from "./store.js";
import { pause } from "./workers.js";

export interface Submission {
  kind: "copy" | "move" | "delete" | "tag" | "restore" | "verify";
  specification: object;
  name?: string;
  share?: number;
  report?: { bucket: string; prefix: string };
}

export interface Job {
  name: string;
  kind: string;
  status: string;
  objects: number;
  bytes: number;
  failures: number;
  ended?: string | null;
  [member: string]: unknown;
}

/** Work on many objects inside of the store. */
export class Jobs {
  constructor(private readonly store: Store) {}

  async #call<T = Job>(method: string, path: string): Promise<T> {
    return (await this.store.send(method, `/v1/jobs${path}`)).success().json();
  }

  async submit(submission: Submission): Promise<Job> {
    // With a name, a request that is repeated cannot submit a second job.
    const name = submission.name ?? `${submission.kind}-${hex(crypto.getRandomValues(new Uint8Array(6)))}`;
    const answer = await this.store.submit("/v1/jobs", { ...submission, name });
    return answer.status === 409 && !submission.name ? this.get(name) : answer.success().json();
  }

  /** Returns all jobs that the user may see. */
  async all(): Promise<Job[]> {
    return (await this.#call<{ jobs: Job[] }>("GET", "")).jobs;
  }

  get(name: string): Promise<Job> {
    return this.#call("GET", `/${name}`);
  }

  /** Returns a job once it has ended. Its `status` and `failures` say how. */
  async wait(name: string): Promise<Job> {
    for (;;) {
      const job = await this.get(name);
      if (job.ended) return job;
      await pause(500);
    }
  }

  pause(name: string): Promise<Job> {
    return this.#call("POST", `/${name}/pause`);
  }

  resume(name: string): Promise<Job> {
    return this.#call("POST", `/${name}/resume`);
  }

  cancel(name: string): Promise<Job> {
    return this.#call("POST", `/${name}/cancel`);
  }
}
