package cairnstore

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"strings"
	"time"
)

// Change is a line of the change log, or the entry of a receipt.
type Change struct {
	Position, Event, Bucket, Key, Version string
	Etag, Digest, Principal               string
	Size                                  int64
	Time                                  time.Time
	// DigestKind says how the digest is computed.
	DigestKind string `json:"digest_kind"`
	// RenamedFrom and RenamedTo have the other key, in the two lines of a rename.
	RenamedFrom string `json:"renamed_from"`
	RenamedTo   string `json:"renamed_to"`
	// CommitIndex is the place of this line among the CommitCount lines of its commit, counted from 1.
	CommitIndex int `json:"commit_index"`
	CommitCount int `json:"commit_count"`
	// Line has all members.
	Line json.RawMessage `json:"-"`
}

func parseChange(line []byte) (change Change, err error) {
	change.Line = line
	err = json.Unmarshal(line, &change)
	return change, err
}

// Changes reads the change log, gaps included.
type Changes struct {
	// Position is where another reader would continue. Store it together with what was done for the changes.
	Position string
	client   *Client
	bucket   string
	follow   bool
	ahead    [][]byte
	startErr error
}

// Changes returns a reader of the changes after a position, after "now", or of all changes if it is empty. With follow,
// the reader waits at the end of the log. For "now", this call asks the store for the Position, and Next returns any error.
func (c *Client) Changes(bucket, after string, follow bool) *Changes {
	reader := &Changes{Position: after, client: c, bucket: bucket}
	// A repeated request or a restarted program would take "now" for a later time, and skip the changes in between.
	if strings.EqualFold(after, "now") {
		if _, err := reader.Next(context.Background()); err != io.EOF {
			reader.startErr = err
		}
	}
	reader.follow = follow
	return reader
}

// Next returns the next change. A reader that does not follow returns io.EOF at the end of the log.
func (r *Changes) Next(ctx context.Context) (Change, error) {
	for r.startErr == nil {
		query := values{"bucket": r.bucket, "after": r.Position}
		if r.follow {
			query["wait"] = "20"
		}
		isFresh := len(r.ahead) == 0
		if isFresh {
			got, err := r.client.send(ctx, call{method: "GET", path: "/v1/changes", query: query})
			if err != nil {
				return Change{}, err
			}
			r.ahead = bytes.FieldsFunc(got.body, func(letter rune) bool { return letter == '\n' })
		}
		for len(r.ahead) > 0 {
			change, err := parseChange(r.ahead[0])
			if err != nil {
				return Change{}, err
			}
			if r.Position, r.ahead = change.Position, r.ahead[1:]; change.Event != "Position" {
				return change, nil
			}
		}
		// Only the page at the end of the log has no change.
		if isFresh && !r.follow {
			return Change{}, io.EOF
		}
	}
	return Change{}, r.startErr
}
