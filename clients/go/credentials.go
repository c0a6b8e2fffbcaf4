package cairnstore

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"
)

// margin is how long before their end temporary credentials are renewed.
const margin = 5 * time.Minute

type provider func(context.Context) (Credentials, error)

// issued are credentials as STS and credential processes name them.
type issued struct {
	AccessKeyId, SecretAccessKey, SessionToken string
	Expiration                                 time.Time
}

func complete(origin, accessKey, secretKey, token string) (Credentials, error) {
	if accessKey == "" || secretKey == "" {
		return Credentials{}, failure("NoCredentials", "%s lacks the access key or the secret key", origin)
	}
	return Credentials{AccessKey: accessKey, SecretKey: secretKey, SessionToken: token}, nil
}

func fromEnvironment(context.Context) (Credentials, error) {
	if variable("AWS_ACCESS_KEY_ID") == "" {
		return Credentials{}, failure("NoCredentials", "set AWS_PROFILE, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	return complete("the environment", variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY"), variable("AWS_SESSION_TOKEN"))
}

func renewing(origin string, issue func(context.Context) (issued, error)) provider {
	var current issued
	// Waiting for a mutex could not be cancelled.
	turn := make(chan struct{}, 1)
	return func(ctx context.Context) (Credentials, error) {
		select {
		case turn <- struct{}{}:
			defer func() { <-turn }()
		case <-ctx.Done():
			return Credentials{}, ctx.Err()
		}
		if current.AccessKeyId == "" || (!current.Expiration.IsZero() && time.Until(current.Expiration) < margin) {
			fresh, err := issue(ctx)
			if err != nil {
				return Credentials{}, err
			}
			current = fresh
		}
		return complete(origin, current.AccessKeyId, current.SecretAccessKey, current.SessionToken)
	}
}

func fromProcess(line string) provider {
	return renewing("credential_process", func(ctx context.Context) (found issued, _ error) {
		command := exec.CommandContext(ctx, "sh", "-c", line)
		if runtime.GOOS == "windows" {
			command = exec.CommandContext(ctx, "cmd.exe", "/C", line)
		}
		command.Stderr = os.Stderr
		output, err := command.Output()
		if err == nil {
			err = json.Unmarshal(output, &found)
		}
		if err != nil {
			return found, failure("NoCredentials", "credential_process: %v", err)
		}
		return found, nil
	})
}

// credentialSearch finds keys in the order of aws-cli. Roles are assumed through the connection sts.
type credentialSearch struct {
	files profileFiles
	sts   Config
}

func (s credentialSearch) find(name string, profile values, isExplicit bool) (provider, error) {
	role := values{
		"role_arn":                variable("AWS_ROLE_ARN"),
		"role_session_name":       variable("AWS_ROLE_SESSION_NAME"),
		"web_identity_token_file": variable("AWS_WEB_IDENTITY_TOKEN_FILE"),
	}
	if !isExplicit && variable("AWS_ACCESS_KEY_ID") != "" {
		return fromEnvironment, nil
	}
	if !isExplicit && role["web_identity_token_file"] != "" && profile["role_arn"] == "" {
		return s.fromRole(role, nil), nil
	}
	keys, err := s.fromProfile(name, nil)
	if hasCode(err, "NoCredentials") && !isExplicit && profile["role_arn"] == "" {
		// A program can set the variables after it has made its client.
		return fromEnvironment, nil
	}
	return keys, err
}

func (s credentialSearch) fromProfile(name string, visited []string) (provider, error) {
	profile, err := s.files.profile(name)
	if err != nil {
		return nil, err
	}
	origin := "the profile " + name
	if profile["aws_access_key_id"] != "" && (profile["role_arn"] == "" || len(visited) > 0) {
		return func(context.Context) (Credentials, error) {
			return complete(origin, profile["aws_access_key_id"], profile["aws_secret_access_key"], profile["aws_session_token"])
		}, nil
	}
	for _, setting := range []string{"sso_session", "sso_start_url", "mfa_serial"} {
		if profile[setting] != "" {
			return nil, failure("InvalidSettings", "%s has %s, which is not supported", origin, setting)
		}
	}
	switch {
	case profile["role_arn"] == "" && profile["credential_process"] != "":
		return fromProcess(profile["credential_process"]), nil
	case profile["role_arn"] == "":
		return nil, failure("NoCredentials", "%s has no keys", origin)
	case profile["web_identity_token_file"] != "":
		return s.fromRole(profile, nil), nil
	case profile["credential_source"] == "Environment":
		return s.fromRole(profile, fromEnvironment), nil
	case profile["source_profile"] == "" || contains(visited, name):
		return nil, failure("InvalidSettings", "%s needs a source_profile that leads to keys", origin)
	}
	source, err := s.fromProfile(profile["source_profile"], append(visited, name))
	return s.fromRole(profile, source), err
}

// fromRole assumes a role with the keys of source, or without them with a web identity.
func (s credentialSearch) fromRole(role values, source provider) provider {
	client := Client{config: s.sts, keys: source, service: "sts"}
	return renewing("STS", func(ctx context.Context) (issued, error) {
		form := values{
			"Action":          "AssumeRole",
			"Version":         "2011-06-15",
			"RoleArn":         role["role_arn"],
			"RoleSessionName": firstOf(role["role_session_name"], "cairnstore"),
			"ExternalId":      role["external_id"],
			"DurationSeconds": role["duration_seconds"],
		}
		var reply struct {
			OfKeys  issued `xml:"AssumeRoleResult>Credentials"`
			OfToken issued `xml:"AssumeRoleWithWebIdentityResult>Credentials"`
		}
		result := &reply.OfKeys
		if source == nil {
			token, err := readNamed(role["web_identity_token_file"])
			if err != nil {
				return issued{}, failure("InvalidSettings", "%v", err)
			}
			form["Action"] = "AssumeRoleWithWebIdentity"
			form["WebIdentityToken"] = strings.TrimSpace(token)
			result = &reply.OfToken
		}
		headers := values{"content-type": "application/x-www-form-urlencoded"}
		wanted := call{method: "POST", path: "/", headers: headers, body: []byte(canonicalQuery(form, nil))}
		err := client.document(ctx, wanted, form["Action"]+"Response", &reply)
		return *result, err
	})
}
