package cairnstore

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const answerMax = 64 << 20

type values = map[string]string

type call struct {
	method, path   string
	query, headers values
	body           []byte
	// bodyDigest is the SHA-256 of the body, if the caller knows it.
	bodyDigest string
	// buffer receives the body of the answer, if it is large enough.
	buffer []byte
	// lists has the parameters that are repeated.
	lists map[string][]string
	// hasAlternative says that the caller has another way, so that a few attempts are enough.
	hasAlternative bool
}

type answer struct {
	status  int
	headers http.Header
	body    []byte
}

// refusal is the error in the body of an answer.
type refusal struct {
	Code, Message string
	Details       struct {
		AcceptsChunks *bool `json:"accepts_chunks"`
		Missing       []string
		Operation     *int
		Condition     string
	}
}

// beyondXML matches the characters that XML 1.0 lacks. An answer can repeat a key that has them, but keys that matter
// come URL-encoded.
var beyondXML = regexp.MustCompile(`&#x(?:[0-8BCEF]|1[0-9A-F]|FFF[EF]);`)

func (a answer) readXML(into any) error {
	return xml.Unmarshal(beyondXML.ReplaceAllLiteral(a.body, []byte("&#xFFFD;")), into)
}

func (a answer) refusal() refusal {
	var document struct{ Error refusal }
	if json.Unmarshal(a.body, &document) != nil {
		_ = a.readXML(&document.Error)
		// STS wraps its errors.
		_ = a.readXML(&document)
	}
	return document.Error
}

func (a answer) failure() error {
	if found := a.refusal(); found.Code != "" {
		return &Error{found.Code, found.Message, a.status}
	}
	return &Error{"Refused", fmt.Sprint("the store answers ", a.status), a.status}
}

// fields returns the headers by their names in lower case.
func (a answer) fields() values {
	fields := values{}
	for name, all := range a.headers {
		fields[strings.ToLower(name)] = strings.Join(all, ",")
	}
	return fields
}

func pause(ctx context.Context, length time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(length):
		return nil
	}
}

// send repeats a request until it gets an answer that another attempt would not change. With a refusal it returns both
// the answer and an error.
func (c *Client) send(ctx context.Context, wanted call) (answer, error) {
	maxAttempts := c.config.MaxAttempts
	if maxAttempts == 0 && wanted.hasAlternative {
		maxAttempts = fewAttempts
	}
	start := time.Now()
	for attempt := 1; ; attempt++ {
		request, err := c.prepare(ctx, wanted)
		if err != nil {
			return answer{}, err
		}
		wait, _ := strconv.Atoi(wanted.query["wait"])
		got, err := c.once(ctx, request, wanted, c.config.Timeout+time.Duration(wait)*time.Second)
		if err == nil && got.status >= 300 {
			err = got.failure()
		}
		requested := requestedPause(got.headers.Get("retry-after"), time.Now())
		length, goesOn := nextPause(attempt, maxAttempts, time.Since(start), requested)
		if !goesOn || !isOutage(err) {
			return got, err
		}
		if err := pause(ctx, length); err != nil {
			return answer{}, err
		}
	}
}

func (c *Client) prepare(ctx context.Context, wanted call) (*http.Request, error) {
	request, err := http.NewRequest(wanted.method, c.config.Endpoint+escapePath(wanted.path), nil)
	if err != nil {
		return nil, err
	}
	request.URL.RawQuery = canonicalQuery(wanted.query, wanted.lists)
	for name, value := range wanted.headers {
		request.Header.Set(name, value)
	}
	if c.asOf != "" && !strings.HasPrefix(wanted.path, "/cas/chunks/") && !strings.HasPrefix(wanted.path, "/v1/") {
		if wanted.method != "GET" && wanted.method != "HEAD" {
			return nil, failure("InvalidRequest", "a client for a point in time can only read")
		}
		request.Header.Set("x-cairn-as-of", c.asOf)
	}
	if c.allowsIncomplete && (request.Header.Get("x-cairn-as-of") != "" || wanted.query["as_of"] != "") {
		request.Header.Set("x-cairn-allow-incomplete", "true")
	}
	if c.keys != nil {
		credentials, err := c.keys(ctx)
		if err != nil {
			return nil, err
		}
		if wanted.bodyDigest == "" {
			wanted.bodyDigest = digest(wanted.body)
		}
		sign(request, c.service, wanted.bodyDigest, credentials, time.Now())
	}
	// The transport would otherwise decompress an object that was stored with a content encoding.
	request.Header.Set("accept-encoding", "identity")
	return request, nil
}

// watched restarts a timer whenever bytes are read.
type watched struct {
	io.Reader
	timer   *time.Timer
	silence time.Duration
}

func (w watched) Read(into []byte) (int, error) {
	w.timer.Reset(w.silence)
	return w.Reader.Read(into)
}

func (c *Client) once(outer context.Context, request *http.Request, wanted call, silence time.Duration) (answer, error) {
	ctx, cancel := context.WithCancel(outer)
	defer cancel()
	timer := time.AfterFunc(silence, cancel)
	defer timer.Stop()
	if body := wanted.body; len(body) > 0 {
		request.Body, request.ContentLength = io.NopCloser(watched{bytes.NewReader(body), timer, silence}), int64(len(body))
	}
	content := bytes.NewBuffer(wanted.buffer[:0])
	response, err := c.config.Transport.RoundTrip(request.WithContext(ctx))
	if err == nil {
		defer response.Body.Close()
		if request.Method != "HEAD" && response.ContentLength > 0 && response.ContentLength <= answerMax {
			content.Grow(int(response.ContentLength) + bytes.MinRead)
		}
		_, err = content.ReadFrom(io.LimitReader(watched{response.Body, timer, silence}, answerMax+1))
	}
	switch {
	case err != nil && ctx.Err() != nil && outer.Err() == nil:
		return answer{}, &connectionError{failure("ConnectionFailed", "%s was silent for %s", c.config.Endpoint, silence)}
	case isUntrusted(err):
		return answer{}, failure("UntrustedCertificate", "%s: %v", c.config.Endpoint, err)
	case hasCode(err, "InvalidSettings"):
		return answer{}, err
	case err != nil:
		return answer{}, &connectionError{err}
	case content.Len() > answerMax:
		return answer{}, failure("InvalidAnswer", "an answer has more than %d bytes", answerMax)
	}
	return answer{response.StatusCode, response.Header, content.Bytes()}, nil
}

// document demands the XML result with a name. A request can fail, or be cut off, after its status was sent.
func (c *Client) document(ctx context.Context, wanted call, name string, into any) error {
	got, err := c.send(ctx, wanted)
	switch {
	case err != nil:
		return err
	case bytes.HasSuffix(bytes.TrimSpace(got.body), []byte("</"+name+">")):
		return got.readXML(into)
	case got.refusal().Code != "":
		return got.failure()
	}
	return failure("InvalidAnswer", "the answer is no complete %s", name)
}

// exchange sends a JSON document unless it is nil, and reads that of the answer.
func (c *Client) exchange(ctx context.Context, wanted call, document, into any) (got answer, err error) {
	if document != nil {
		if wanted.body, err = json.Marshal(document); err != nil {
			return got, err
		}
	}
	if got, err = c.send(ctx, wanted); err != nil {
		return got, err
	}
	return got, json.Unmarshal(got.body, into)
}
