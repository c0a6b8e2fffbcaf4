import type { Fields } from "./attributes.js";
import { CairnError } from "./error.js";
import type { StoredObject } from "./object.js";

/** Begins a multipart upload for `step`, and aborts it if that fails. */
export async function withUpload<T>(
  target: StoredObject,
  headers: Fields,
  step: (uploadId: string) => Promise<T>,
): Promise<T> {
  const { store, path } = target;
  const begun = await store.send("POST", path, { query: { uploads: "" }, headers });
  const [uploadId] = begun.document("InitiateMultipartUploadResult").elements("UploadId");
  if (!uploadId) throw new CairnError("InvalidAnswer", "the answer lacks the ID of the upload");
  try {
    return await step(uploadId);
  } catch (error) {
    // A lifecycle rule can abort the upload too.
    await store.send("DELETE", path, { query: { uploadId }, hasAlternative: true }).catch(() => undefined);
    throw error;
  }
}
