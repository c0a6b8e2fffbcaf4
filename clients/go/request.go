package cairnstore

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

const (
	attempts  = 5
	answerMax = 64 << 20
)

type values = map[string]string

type call struct {
	method, path   string
	query, headers values
	body           []byte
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
		AcceptsChunks bool `json:"accepts_chunks"`
		Missing       []string
	}
}

func (a answer) refusal() refusal {
	var document struct{ Error refusal }
	if json.Unmarshal(a.body, &document) != nil {
		_ = xml.Unmarshal(a.body, &document.Error)
	}
	return document.Error
}

func (a answer) failure() error {
	if found := a.refusal(); found.Code != "" {
		return &Error{found.Code, found.Message, a.status}
	}
	return &Error{"Refused", fmt.Sprint("the store answers ", a.status), a.status}
}

func (a answer) isPassing() bool {
	return a.status == 408 || a.status == 429 || a.status == 500 || (a.status >= 502 && a.status <= 504)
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
	for attempt := 1; ; attempt++ {
		request, err := c.prepare(wanted)
		if err != nil {
			return answer{}, err
		}
		wait, _ := strconv.Atoi(wanted.query["wait"])
		got, err := c.once(ctx, request, wanted.body, c.config.Timeout+time.Duration(wait)*time.Second)
		if attempt == attempts || (err == nil && !got.isPassing()) {
			if err == nil && got.status >= 300 {
				err = got.failure()
			}
			return got, err
		}
		if err := pause(ctx, 100*time.Millisecond<<attempt); err != nil {
			return answer{}, err
		}
	}
}

func (c *Client) prepare(wanted call) (*http.Request, error) {
	credentials, err := c.config.Credentials()
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequest(wanted.method, c.config.Endpoint+strings.ReplaceAll(escape(wanted.path), "%2F", "/"), nil)
	if err != nil {
		return nil, err
	}
	request.URL.RawQuery = canonicalQuery(wanted.query)
	for name, value := range wanted.headers {
		if value != "" {
			request.Header.Set(name, value)
		}
	}
	if c.asOf != "" && !strings.HasPrefix(wanted.path, "/cas/chunks/") && !strings.HasPrefix(wanted.path, "/v1/") {
		if wanted.method != "GET" && wanted.method != "HEAD" {
			return nil, failure("InvalidRequest", "a client for a point in time can only read")
		}
		request.Header.Set("x-cairn-as-of", c.asOf)
	}
	sign(request, digest(wanted.body), credentials, time.Now())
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

func (c *Client) once(outer context.Context, request *http.Request, body []byte, silence time.Duration) (answer, error) {
	ctx, cancel := context.WithCancel(outer)
	defer cancel()
	timer := time.AfterFunc(silence, cancel)
	defer timer.Stop()
	if len(body) > 0 {
		request.Body, request.ContentLength = io.NopCloser(watched{bytes.NewReader(body), timer, silence}), int64(len(body))
	}
	var content bytes.Buffer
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
		return answer{}, failure("ConnectionFailed", "%s was silent for %s", c.config.Endpoint, silence)
	case err != nil:
		return answer{}, err
	case content.Len() > answerMax:
		return answer{}, failure("InvalidAnswer", "an answer has more than %d bytes", answerMax)
	}
	return answer{response.StatusCode, response.Header, content.Bytes()}, nil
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
