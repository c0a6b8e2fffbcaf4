package cairnstore

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

func variable(name string) string { return strings.TrimSpace(os.Getenv(name)) }

func firstOf(texts ...string) string {
	for _, text := range texts {
		if text != "" {
			return text
		}
	}
	return ""
}

// readNamed reads a file that a setting names.
func readNamed(path string) (string, error) {
	if home, err := os.UserHomeDir(); err == nil && strings.HasPrefix(path, "~/") {
		path = filepath.Join(home, path[2:])
	}
	content, err := os.ReadFile(path)
	return strings.TrimPrefix(string(content), "\ufeff"), err
}

// sectionsIn reads a file of aws-cli. Nested settings get names such as "s3.endpoint_url".
func sectionsIn(path string) (map[string]values, error) {
	text, err := readNamed(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
		return nil, failure("InvalidSettings", "%v", err)
	}
	sections := map[string]values{}
	var section values
	var outer string
	var outerIndent int
	for index, whole := range strings.Split(text, "\n") {
		line := strings.TrimSpace(whole)
		separator := strings.IndexAny(line, "=:")
		switch {
		case line == "" || line[0] == '#' || line[0] == ';':
		case line[0] == '[' && strings.Contains(line, "]"):
			title := strings.NewReplacer(`"`, "", "'", "").Replace(line[1:strings.Index(line, "]")])
			title = strings.Join(strings.Fields(title), " ")
			if sections[title] == nil {
				sections[title] = values{}
			}
			section = sections[title]
			outer = ""
		case section == nil || separator < 1:
			return nil, failure("InvalidSettings", "%s: line %d is neither a section nor a setting in one", path, index+1)
		default:
			name := strings.ToLower(strings.TrimSpace(line[:separator]))
			if indent := strings.Index(whole, line); outer != "" && indent > outerIndent && section[outer] == "" {
				name = outer + "." + name
			} else {
				outer = name
				outerIndent = indent
			}
			section[name] = strings.TrimSpace(line[separator+1:])
		}
	}
	return sections, nil
}

// profileFiles are the two files of aws-cli.
type profileFiles struct {
	config, credentials map[string]values
}

func readProfileFiles() (files profileFiles, err error) {
	if files.config, err = sectionsIn(firstOf(variable("AWS_CONFIG_FILE"), "~/.aws/config")); err != nil {
		return files, err
	}
	files.credentials, err = sectionsIn(firstOf(variable("AWS_SHARED_CREDENTIALS_FILE"), "~/.aws/credentials"))
	return files, err
}

func (f profileFiles) profile(name string) (values, error) {
	config := f.config["profile "+name]
	if config == nil && name == "default" {
		config = f.config[name]
	} else if config == nil && f.credentials[name] == nil {
		return nil, failure("InvalidSettings", "the profile %s could not be found", name)
	}
	merged := values{}
	for _, section := range []values{config, f.credentials[name]} {
		// A token belongs to the keys beside it.
		if section["aws_access_key_id"] != "" {
			delete(merged, "aws_session_token")
		}
		for setting, value := range section {
			merged[setting] = value
		}
	}
	if services := merged["services"]; services != "" && f.config["services "+services] == nil {
		return nil, failure("InvalidSettings", "the services %s could not be found", services)
	}
	return merged, nil
}

func (f profileFiles) endpoint(profile values, service string) string {
	ignores := firstOf(variable("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"), profile["ignore_configured_endpoint_urls"])
	if strings.EqualFold(ignores, "true") {
		return ""
	}
	return firstOf(
		variable("AWS_ENDPOINT_URL_"+strings.ToUpper(service)),
		variable("AWS_ENDPOINT_URL"),
		f.config["services "+profile["services"]][service+".endpoint_url"],
		profile["endpoint_url"],
	)
}
