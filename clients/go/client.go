// Package cairnstore is a client of the Cairn object store that transfers only what has changed.
package cairnstore

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// Credentials sign requests.
type Credentials struct {
	AccessKey, SecretKey, SessionToken string
}

// Config describes a connection. Its zero value takes everything from the variables and files of aws-cli.
type Config struct {
	// Endpoint is by default the value of CAIRN_ENDPOINT, or the one that aws-cli has for S3.
	Endpoint string
	// Credentials is called for each request. By default they are those that aws-cli finds.
	Credentials func() (Credentials, error)
	// Timeout is how long a connection may be silent before its request is repeated, by default 30 seconds.
	Timeout time.Duration
	// Transport replaces the default one, and with it the settings for certificates and proxies.
	Transport http.RoundTripper
	// Profile names one of aws-cli. Its keys take precedence over those in the environment.
	Profile string
	// CABundle names a file with the trusted certificates, by default that of CAIRN_CACERT or of aws-cli.
	CABundle string
	// MaxAttempts is how often a request is sent at most. By default it is repeated for a minute.
	MaxAttempts int
}

// Client is a connection to a store. Goroutines can share it.
type Client struct {
	config Config
	// keys is nil if requests are not signed.
	keys             provider
	service          string
	asOf             string
	allowsIncomplete bool
}

// Error is a refusal of the store, or data that is not what it should be.
type Error struct {
	Code, Message string
	// Status is that of HTTP, or 0.
	Status int
}

func (e *Error) Error() string { return e.Code + ": " + e.Message }

func failure(code, format string, arguments ...any) error {
	return &Error{Code: code, Message: fmt.Sprintf(format, arguments...)}
}

func hasCode(err error, code string) bool {
	var refusal *Error
	return errors.As(err, &refusal) && refusal.Code == code
}

// New returns a client. It sends no request.
func New(config Config) (*Client, error) {
	files, err := readProfileFiles()
	if err != nil {
		return nil, err
	}
	name := firstOf(config.Profile, variable("AWS_DEFAULT_PROFILE"), variable("AWS_PROFILE"), "default")
	profile, err := files.profile(name)
	if err != nil {
		return nil, err
	}
	endpoint := firstOf(config.Endpoint, variable("CAIRN_ENDPOINT"), files.endpoint(profile, "s3"))
	client := &Client{service: "s3"}
	if client.config, err = config.completed(endpoint, profile); err != nil {
		return nil, err
	}
	if config.Credentials != nil {
		client.keys = func(context.Context) (Credentials, error) { return config.Credentials() }
		return client, nil
	}
	search := credentialSearch{files: files, sts: client.config}
	if other := files.endpoint(profile, "sts"); other != "" && other != endpoint {
		if search.sts, err = config.completed(other, profile); err != nil {
			return nil, err
		}
	}
	if client.keys, err = search.find(name, profile, config.Profile != ""); err != nil {
		return nil, err
	}
	return client, nil
}

// completed returns the connection to an endpoint, with the defaults filled in.
func (c Config) completed(endpoint string, profile values) (Config, error) {
	c.Endpoint = strings.TrimRight(endpoint, "/")
	parsed, err := url.Parse(c.Endpoint)
	if err != nil || parsed.Host == "" || parsed.Path != "" || (parsed.Scheme != "http" && parsed.Scheme != "https") {
		return c, failure("NoEndpoint", "pass a URL such as http://127.0.0.1:9000, or set CAIRN_ENDPOINT")
	}
	if c.Timeout == 0 {
		c.Timeout = 30 * time.Second
	}
	attempts := firstOf(variable("AWS_MAX_ATTEMPTS"), profile["max_attempts"])
	if c.MaxAttempts == 0 {
		c.MaxAttempts, _ = strconv.Atoi(attempts)
	}
	if c.MaxAttempts < 0 || (c.MaxAttempts == 0 && attempts != "") {
		return c, failure("InvalidSettings", "max_attempts must be at least 1")
	}
	if c.Transport != nil && c.CABundle != "" {
		return c, failure("InvalidSettings", "CABundle has no effect on a Transport of your own")
	}
	if parsed.Scheme == "https" && c.CABundle == "" {
		c.CABundle = firstOf(variable("CAIRN_CACERT"), variable("AWS_CA_BUNDLE"), profile["ca_bundle"], variable("REQUESTS_CA_BUNDLE"))
	}
	if c.Transport == nil {
		c.Transport, err = newTransport(c.CABundle)
	}
	return c, err
}

// AsOf returns a client that reads buckets with versioning as they were at a time. A read fails with the code
// IncompleteHistory if a version may have been removed.
func (c *Client) AsOf(when time.Time) *Client {
	past := *c
	past.asOf = when.UTC().Format("2006-01-02T15:04:05.000Z")
	return &past
}

// AllowIncomplete returns a client whose reads of the past return what is left of an incomplete history.
func (c *Client) AllowIncomplete() *Client {
	lenient := *c
	lenient.allowsIncomplete = true
	return &lenient
}
