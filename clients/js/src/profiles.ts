import { readFileSync } from "node:fs";
import { homedir } from "node:os";
import { CairnError } from "./error.js";

/** The settings of a section. Nested ones have names such as `s3.endpoint_url`. */
export type ProfileSection = Record<string, string | undefined>;

export const variable = (name: string): string | undefined => process.env[name]?.trim() || undefined;

/** Reads a file that a setting names. */
export function readNamed(path: string, isOptional = false): string {
  try {
    return readFileSync(path.replace(/^~(?=[/\\])/, homedir), "utf8").replace(/^\ufeff/, "");
  } catch (error) {
    if (isOptional && ["ENOENT", "ENOTDIR"].includes((error as NodeJS.ErrnoException).code ?? "")) return "";
    throw new CairnError("InvalidSettings", `${path}: ${(error as Error).message}`);
  }
}

function sectionsIn(path: string): Map<string, ProfileSection> {
  const sections = new Map<string, ProfileSection>();
  let section: ProfileSection | undefined;
  let outer = { name: "", indent: Number.POSITIVE_INFINITY };
  for (const [index, line] of readNamed(path, true).split("\n").entries()) {
    if (/^\s*([#;]|$)/.test(line)) continue;
    const title = /^\s*\[([^\]]*)\]/.exec(line)?.[1]?.replace(/["']/g, "").trim().replace(/\s+/g, " ");
    const [, name, value = ""] = /^([^=:]+)[=:](.*)$/.exec(line.trim()) ?? [];
    if (title !== undefined) {
      section = sections.get(title) ?? {};
      sections.set(title, section);
      outer.indent = Number.POSITIVE_INFINITY;
    } else if (!section || !name) {
      throw new CairnError("InvalidSettings", `${path}: line ${index + 1} is neither a section nor a setting in one`);
    } else {
      const own = { name: name.trim().toLowerCase(), indent: line.search(/\S/) };
      const isNested = own.indent > outer.indent && !section[outer.name];
      section[isNested ? `${outer.name}.${own.name}` : own.name] = value.trim() || undefined;
      if (!isNested) outer = own;
    }
  }
  return sections;
}

/** The two files of aws-cli. */
export class ProfileFiles {
  readonly #config = sectionsIn(variable("AWS_CONFIG_FILE") ?? "~/.aws/config");
  readonly #credentials = sectionsIn(variable("AWS_SHARED_CREDENTIALS_FILE") ?? "~/.aws/credentials");

  profile(name: string): ProfileSection {
    const config =
      this.#config.get(`profile ${name}`) ?? (name === "default" ? (this.#config.get(name) ?? {}) : undefined);
    const keys = this.#credentials.get(name);
    if (!config && !keys) throw new CairnError("InvalidSettings", `the profile ${name} could not be found`);
    // A token belongs to the keys beside it.
    return { ...config, ...(keys?.aws_access_key_id && { aws_session_token: undefined }), ...keys };
  }

  endpoint(profile: ProfileSection, service: string): string | undefined {
    const ignores = variable("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS") ?? profile.ignore_configured_endpoint_urls;
    if (ignores?.toLowerCase() === "true") return undefined;
    const services = profile.services ? this.#config.get(`services ${profile.services}`) : {};
    if (!services) throw new CairnError("InvalidSettings", `the services ${profile.services} could not be found`);
    const ofEnvironment = variable(`AWS_ENDPOINT_URL_${service.toUpperCase()}`) ?? variable("AWS_ENDPOINT_URL");
    return ofEnvironment ?? services[`${service}.endpoint_url`] ?? profile.endpoint_url;
  }
}
