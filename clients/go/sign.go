package cairnstore

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"net/url"
	"sort"
	"strings"
	"time"
)

func digest(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}

func escape(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }

func escapePath(path string) string { return strings.ReplaceAll(escape(path), "%2F", "/") }

// canonicalQuery leaves out the parameters without a value, except for those that name an operation.
func canonicalQuery(query values, lists url.Values) string {
	all := url.Values{}
	for name, value := range query {
		if value != "" || name == "uploads" || name == "renameObject" {
			all.Set(name, value)
		}
	}
	for name, list := range lists {
		sorted := append([]string{}, list...)
		sort.Slice(sorted, func(i, j int) bool { return escape(sorted[i]) < escape(sorted[j]) })
		all[name] = sorted
	}
	return strings.ReplaceAll(all.Encode(), "+", "%20")
}

func isBlank(letter rune) bool { return letter == ' ' || letter == '\t' }

// sign adds a signature of version 4 that covers all headers.
func sign(request *http.Request, service, bodyDigest string, credentials Credentials, now time.Time) {
	stamp := now.UTC().Format("20060102T150405Z")
	request.Header.Set("x-amz-date", stamp)
	request.Header.Set("x-amz-content-sha256", bodyDigest)
	if credentials.SessionToken != "" {
		request.Header.Set("x-amz-security-token", credentials.SessionToken)
	}
	headers, names := values{"host": request.Host}, []string{"host"}
	for name := range request.Header {
		names = append(names, strings.ToLower(name))
		headers[strings.ToLower(name)] = strings.Join(strings.FieldsFunc(request.Header.Get(name), isBlank), " ")
	}
	sort.Strings(names)
	lines := []string{request.Method, request.URL.EscapedPath(), request.URL.RawQuery}
	for _, name := range names {
		lines = append(lines, name+":"+headers[name])
	}
	signed, scope := strings.Join(names, ";"), stamp[:8]+"/us-east-1/"+service+"/aws4_request"
	canonical := strings.Join(append(lines, "", signed, bodyDigest), "\n")
	text := strings.Join([]string{"AWS4-HMAC-SHA256", stamp, scope, digest([]byte(canonical))}, "\n")
	key := []byte("AWS4" + credentials.SecretKey)
	for _, part := range append(strings.Split(scope, "/"), text) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(part))
		key = mac.Sum(nil)
	}
	request.Header.Set("authorization", "AWS4-HMAC-SHA256 Credential="+credentials.AccessKey+"/"+scope+
		", SignedHeaders="+signed+", Signature="+hex.EncodeToString(key))
}
