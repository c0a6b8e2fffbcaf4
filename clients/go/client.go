// Package cairnstore is a client of the Cairn object store that transfers only what has changed.
package cairnstore

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"
)

// Credentials sign requests.
type Credentials struct {
	AccessKey, SecretKey, SessionToken string
}

// Config describes a connection. Its zero value takes everything from the environment.
type Config struct {
	// Endpoint is by default the value of CAIRN_ENDPOINT or AWS_ENDPOINT_URL.
	Endpoint string
	// Credentials is called for each request. By default they come from the variables of AWS.
	Credentials func() (Credentials, error)
	// Timeout is how long a connection may be silent before its request is repeated, by default 30 seconds.
	Timeout time.Duration
	// Transport replaces the default one, for example to trust another certificate.
	Transport http.RoundTripper
}

// Client is a connection to a store. Goroutines can share it.
type Client struct {
	config Config
	asOf   string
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

func variable(name string) string { return strings.TrimSpace(os.Getenv(name)) }

func fromEnvironment() (Credentials, error) {
	found := Credentials{variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY"), variable("AWS_SESSION_TOKEN")}
	if found.AccessKey == "" || found.SecretKey == "" {
		return found, failure("NoCredentials", "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	return found, nil
}

// New returns a client. It sends no request.
func New(config Config) (*Client, error) {
	for _, name := range []string{"CAIRN_ENDPOINT", "AWS_ENDPOINT_URL"} {
		if config.Endpoint == "" {
			config.Endpoint = variable(name)
		}
	}
	config.Endpoint = strings.TrimRight(config.Endpoint, "/")
	if parsed, err := url.Parse(config.Endpoint); err != nil || parsed.Host == "" || parsed.Path != "" {
		return nil, failure("NoEndpoint", "pass a URL such as http://127.0.0.1:9000, or set CAIRN_ENDPOINT")
	}
	if config.Credentials == nil {
		config.Credentials = fromEnvironment
	}
	if config.Timeout == 0 {
		config.Timeout = 30 * time.Second
	}
	if config.Transport == nil {
		config.Transport = &http.Transport{
			Proxy:               http.ProxyFromEnvironment,
			MaxIdleConnsPerHost: workers,
			IdleConnTimeout:     15 * time.Second,
		}
	}
	return &Client{config: config}, nil
}

// AsOf returns a client that reads buckets with versioning as they were at a time.
func (c *Client) AsOf(when time.Time) *Client {
	return &Client{config: c.config, asOf: when.UTC().Format("2006-01-02T15:04:05.000Z")}
}
