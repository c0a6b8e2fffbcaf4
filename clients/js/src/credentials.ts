import { exec } from "node:child_process";
import { promisify } from "node:util";
import { utf8 } from "./bytes.js";
import { CairnError } from "./error.js";
import { type ProfileFiles, type ProfileSection, readNamed, variable } from "./profiles.js";
import type { Credentials } from "./sign.js";
import { type Settings, Store } from "./store.js";

/** Temporary credentials are renewed so many milliseconds before their end. */
const MARGIN = 300_000;
const ANONYMOUS = { accessKeyId: "", secretAccessKey: "" };

type Provider = Settings["credentials"];

/** Credentials as STS and credential processes name them. */
interface Issued {
  AccessKeyId?: string;
  SecretAccessKey?: string;
  SessionToken?: string;
  Expiration?: string;
}

function complete(origin: string, accessKeyId?: string, secretAccessKey?: string, sessionToken?: string): Credentials {
  if (accessKeyId && secretAccessKey) return { accessKeyId, secretAccessKey, sessionToken };
  throw new CairnError("NoCredentials", `${origin} lacks the access key or the secret key`);
}

const ofEnvironment = (): Credentials =>
  complete(
    "the environment",
    variable("AWS_ACCESS_KEY_ID"),
    variable("AWS_SECRET_ACCESS_KEY"),
    variable("AWS_SESSION_TOKEN"),
  );

function renewing(origin: string, issue: () => Promise<Issued>): Provider {
  let current: Promise<Credentials> | undefined;
  let renewAt = 0;
  const renew = async (): Promise<Credentials> => {
    renewAt = Number.POSITIVE_INFINITY;
    try {
      const issued = await issue();
      if (issued.Expiration) renewAt = Date.parse(issued.Expiration) - MARGIN || 0;
      return complete(origin, issued.AccessKeyId, issued.SecretAccessKey, issued.SessionToken);
    } catch (error) {
      renewAt = 0;
      throw error instanceof CairnError ? error : new CairnError("NoCredentials", `${origin}: ${error}`);
    }
  };
  return () => {
    if (!current || Date.now() >= renewAt) current = renew();
    return current;
  };
}

async function runProcess(command: string): Promise<Issued> {
  const { stdout } = await promisify(exec)(command);
  try {
    return JSON.parse(stdout.trim());
  } catch {
    // The message of the parser would quote the keys.
    throw new CairnError("NoCredentials", "credential_process prints no JSON");
  }
}

/** Finds keys in the order of aws-cli. `sts` gives the connection through which roles are assumed. */
export class CredentialSearch {
  constructor(
    private readonly files: ProfileFiles,
    private readonly sts: () => Omit<Settings, "credentials">,
  ) {}

  find(name: string, isExplicit: boolean): Provider {
    if (isExplicit) return this.#ofProfile(name, []);
    if (variable("AWS_ACCESS_KEY_ID")) return ofEnvironment();
    const role = {
      role_arn: variable("AWS_ROLE_ARN"),
      role_session_name: variable("AWS_ROLE_SESSION_NAME"),
      web_identity_token_file: variable("AWS_WEB_IDENTITY_TOKEN_FILE"),
    };
    if (role.web_identity_token_file && !this.files.profile(name).role_arn) return this.#ofRole(role, ANONYMOUS);
    return this.#ofProfile(name, []);
  }

  #ofProfile(name: string, visited: string[]): Provider {
    const profile = this.files.profile(name);
    const origin = `the profile ${name}`;
    if (profile.aws_access_key_id && (!profile.role_arn || visited.length > 0)) {
      return complete(origin, profile.aws_access_key_id, profile.aws_secret_access_key, profile.aws_session_token);
    }
    const unsupported = ["sso_session", "sso_start_url", "mfa_serial"].find((setting) => profile[setting]);
    if (unsupported) throw new CairnError("InvalidSettings", `${origin} has ${unsupported}, which is not supported`);
    if (profile.role_arn) {
      if (profile.web_identity_token_file) return this.#ofRole(profile, ANONYMOUS);
      if (profile.credential_source === "Environment") return this.#ofRole(profile, ofEnvironment());
      if (!profile.source_profile || visited.includes(name)) {
        throw new CairnError("InvalidSettings", `${origin} needs a source_profile that leads to keys`);
      }
      return this.#ofRole(profile, this.#ofProfile(profile.source_profile, [...visited, name]));
    }
    const command = profile.credential_process;
    if (command) return renewing("credential_process", () => runProcess(command));
    throw new CairnError(
      "NoCredentials",
      `${origin} has no keys: set AWS_PROFILE, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY`,
    );
  }

  #ofRole(role: ProfileSection, credentials: Provider): Provider {
    const store = new Store({ ...this.sts(), credentials });
    const tokenFile = role.web_identity_token_file;
    return renewing("STS", async () => {
      const form = new URLSearchParams({
        Action: tokenFile ? "AssumeRoleWithWebIdentity" : "AssumeRole",
        Version: "2011-06-15",
        RoleArn: role.role_arn ?? "",
        RoleSessionName: role.role_session_name ?? "cairnstore",
      });
      if (tokenFile) form.set("WebIdentityToken", readNamed(tokenFile).trim());
      if (role.external_id) form.set("ExternalId", role.external_id);
      if (role.duration_seconds) form.set("DurationSeconds", role.duration_seconds);
      const headers = { "content-type": "application/x-www-form-urlencoded" };
      const answer = (
        await store.send("POST", "/", { headers, body: utf8(form.toString()), service: "sts" })
      ).success();
      const names = ["AccessKeyId", "SecretAccessKey", "SessionToken", "Expiration"];
      return Object.fromEntries(names.map((name) => [name, answer.elements(name)[0]]));
    });
  }
}
