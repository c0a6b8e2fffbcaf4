/** A refusal of the store, a failed connection, or data that is not what it should be. */
export class CairnError extends Error {
  override readonly name = "CairnError";

  constructor(
    readonly code: string,
    message: string,
    readonly status?: number,
  ) {
    super(`${code}: ${message}`);
  }
}
