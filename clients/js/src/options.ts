import { CairnError } from "./error.js";

/** Throws for an option that would be ignored. Callers without types get no other warning. */
export function allowOnly<T extends object>(options: T, known: readonly (keyof T)[]): void {
  for (const [name, value] of Object.entries(options)) {
    if (value !== undefined && !known.includes(name as keyof T)) {
      throw new CairnError("InvalidArgument", `${name} is not an option of this call, which has ${known.join(", ")}`);
    }
  }
}
