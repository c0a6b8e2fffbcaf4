package cairnstore

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"
)

// connectionError is a failure on the way, which another attempt can overcome.
type connectionError struct{ cause error }

func (e *connectionError) Error() string { return e.cause.Error() }
func (e *connectionError) Unwrap() error { return e.cause }

func isUntrusted(err error) bool {
	return errors.As(err, &x509.UnknownAuthorityError{}) || errors.As(err, &x509.HostnameError{}) ||
		errors.As(err, &x509.CertificateInvalidError{})
}

func inEitherCase(name string) string {
	if _, isSet := os.LookupEnv(name); isSet {
		return variable(name)
	}
	// Under CGI, a header of the request sets HTTP_PROXY.
	if name == "http_proxy" && variable("REQUEST_METHOD") != "" {
		return ""
	}
	return variable(strings.ToUpper(name))
}

func excludes(entry string, address *url.URL) bool {
	if _, network, err := net.ParseCIDR(entry); err == nil {
		return network.Contains(net.ParseIP(address.Hostname()))
	}
	matches := func(host string) bool {
		return strings.HasSuffix("."+strings.ToLower(host), "."+strings.TrimLeft(entry, "*."))
	}
	return entry == "*" || (entry != "" && (matches(address.Host) || matches(address.Hostname())))
}

// proxyFor follows aws-cli, which unlike http.ProxyFromEnvironment makes no exception for this machine.
func proxyFor(request *http.Request) (*url.URL, error) {
	name := request.URL.Scheme + "_proxy"
	given := inEitherCase(name)
	if given == "" {
		return nil, nil
	}
	for _, entry := range strings.Split(strings.ToLower(inEitherCase("no_proxy")), ",") {
		if excludes(strings.TrimSpace(entry), request.URL) {
			return nil, nil
		}
	}
	if !strings.Contains(given, "://") {
		given = "http://" + given
	}
	proxy, err := url.Parse(given)
	if err != nil {
		return nil, failure("InvalidSettings", "%s is not a URL", name)
	}
	return proxy, nil
}

func newTransport(caBundle string) (http.RoundTripper, error) {
	transport := &http.Transport{Proxy: proxyFor, MaxIdleConnsPerHost: workers, IdleConnTimeout: 15 * time.Second}
	if caBundle == "" {
		return transport, nil
	}
	certificates, err := readNamed(caBundle)
	if err != nil {
		return nil, failure("InvalidSettings", "%v", err)
	}
	transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
	if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(certificates)) {
		return nil, failure("InvalidSettings", "%s has no certificate in the format PEM", caBundle)
	}
	return transport, nil
}
