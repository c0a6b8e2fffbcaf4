import { CredentialSearch } from "./credentials.js";
import { CairnError } from "./error.js";
import { ProfileFiles, variable } from "./profiles.js";
import { endpointUrl, type Settings, TIMEOUT } from "./store.js";
import { transportFor } from "./transport.js";

export interface NodeSettings extends Partial<Settings> {
  /** A profile of aws-cli. Its keys take precedence over those in the environment. */
  profile?: string;
  /** A file with the trusted certificates. */
  caBundle?: string;
}

/** Finds endpoint, keys, certificates and proxy where aws-cli finds them, unless they are given. */
export function completed({ profile: givenName, caBundle, ...given }: NodeSettings): Settings {
  if (given.fetch && caBundle) throw new CairnError("InvalidSettings", "caBundle has no effect on a fetch of your own");
  const files = new ProfileFiles();
  const name = givenName ?? variable("AWS_DEFAULT_PROFILE") ?? variable("AWS_PROFILE") ?? "default";
  const profile = files.profile(name);
  const endpoint = given.endpoint ?? variable("CAIRN_ENDPOINT") ?? files.endpoint(profile, "s3") ?? "";
  caBundle ??=
    variable("CAIRN_CACERT") ?? variable("AWS_CA_BUNDLE") ?? profile.ca_bundle ?? variable("REQUESTS_CA_BUNDLE");
  const attempts = given.maxAttempts ?? variable("AWS_MAX_ATTEMPTS") ?? profile.max_attempts;
  const connection = (address: string) => ({
    ...given,
    endpoint: address,
    maxAttempts: attempts === undefined ? undefined : Number(attempts),
    fetch: given.fetch ?? transportFor(endpointUrl(address), caBundle, given.timeout ?? TIMEOUT),
  });
  const search = new CredentialSearch(files, () => connection(files.endpoint(profile, "sts") ?? endpoint));
  return { ...connection(endpoint), credentials: given.credentials ?? search.find(name, givenName !== undefined) };
}
