import { type Bytes, text } from "./bytes.js";
import { CairnError } from "./error.js";

const ENTITIES: Record<string, string> = { amp: "&", lt: "<", gt: ">", quot: '"', apos: "'" };

interface Refusal {
  code?: string;
  message?: string;
  details?: { accepts_chunks?: boolean; missing?: string[]; operation?: number; condition?: string };
}

export class Answer {
  constructor(
    readonly status: number,
    readonly headers: Headers,
    readonly body: Bytes,
  ) {}

  json<T>(): T {
    return JSON.parse(text(this.body));
  }

  /** Returns the texts of the XML elements with a name. */
  elements(name: string): string[] {
    const found = text(this.body).matchAll(new RegExp(`<${name}>([^<]*)</`, "g"));
    return Array.from(found, ([, inner = ""]) => inner.replace(/&(\w+);/g, (all, entity) => ENTITIES[entity] ?? all));
  }

  refusal(): Refusal {
    try {
      return this.json<{ error?: Refusal }>().error ?? {};
    } catch {
      return { code: this.elements("Code")[0], message: this.elements("Message")[0] };
    }
  }

  failure(): CairnError {
    const { code = "Refused", message = `the store answers ${this.status}`, details } = this.refusal();
    const condition = details?.condition ?? this.elements("Condition")[0];
    return Object.assign(new CairnError(code, message, this.status), { operation: details?.operation, condition });
  }

  get fields(): Record<string, string> {
    const fields: Record<string, string> = {};
    this.headers.forEach((value, name) => {
      fields[name] = value;
    });
    return fields;
  }

  /** Demands the XML result with this name. A request can fail, or be cut off, after its status was sent. */
  document(name: string): this {
    if (text(this.success().body).trimEnd().endsWith(`</${name}>`)) return this;
    throw this.refusal().code ? this.failure() : new CairnError("InvalidAnswer", `the answer is no complete ${name}`);
  }

  success(): this {
    if (this.status < 200 || this.status >= 300) throw this.failure();
    return this;
  }
}
