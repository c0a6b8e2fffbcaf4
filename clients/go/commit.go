package cairnstore

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"strings"
	"time"
	"unicode/utf8"
)

// Operation is a Put, Complete, Copy, Rename, Delete or Check. Their IfMatch and IfNoneMatch are conditions on the
// object at Key: an ETag, "*", or empty for no condition. Key and Source can also be addresses in the commit's bucket.
type Operation interface {
	document() members
}

type members = map[string]any

// Put writes up to 4 KiB. Client.Stage takes more.
type Put struct {
	Key                  string
	Content              []byte
	ContentType          string
	Metadata, Tags       map[string]string
	IfMatch, IfNoneMatch string
}

// Part is a part of a multipart upload.
type Part struct {
	Number int    `json:"number"`
	Etag   string `json:"etag"`
}

// Complete completes a multipart upload.
type Complete struct {
	Key, UploadID        string
	Parts                []Part
	IfMatch, IfNoneMatch string
}

// Copy copies the object at Source to Key, by reference.
type Copy struct {
	Source, Key                         string
	IfMatch, IfNoneMatch, SourceIfMatch string
}

// Rename gives the object at Source the name Key.
type Rename struct {
	Source, Key                         string
	IfMatch, IfNoneMatch, SourceIfMatch string
}

// Delete deletes an object, if it exists.
type Delete struct{ Key, IfMatch, IfNoneMatch string }

// Check only demands a condition.
type Check struct{ Key, IfMatch, IfNoneMatch string }

// exactKey refuses what is not UTF-8. The encoder would replace such bytes, and so name another object.
type exactKey string

func (k exactKey) MarshalText() ([]byte, error) {
	if !utf8.ValidString(string(k)) {
		return nil, failure("InvalidArgument", "a name that is not UTF-8 cannot be a key")
	}
	return []byte(k), nil
}

func optional(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}

func operationDocument(kind, key, ifMatch, ifNoneMatch string, action members) members {
	action["key"] = exactKey(key)
	return members{kind: action, "if_match": optional(ifMatch), "if_none_match": optional(ifNoneMatch)}
}

func (o Put) document() members {
	content := base64.StdEncoding.EncodeToString(o.Content)
	action := members{"base64": content, "content_type": optional(o.ContentType), "metadata": o.Metadata, "tags": o.Tags}
	return operationDocument("put", o.Key, o.IfMatch, o.IfNoneMatch, action)
}

func (o Complete) document() members {
	return operationDocument("complete", o.Key, o.IfMatch, o.IfNoneMatch, members{"upload_id": o.UploadID, "parts": o.Parts})
}

func (o Copy) document() members {
	action := members{"from": exactKey(o.Source), "from_if_match": optional(o.SourceIfMatch)}
	return operationDocument("copy", o.Key, o.IfMatch, o.IfNoneMatch, action)
}

func (o Rename) document() members {
	action := members{"from": exactKey(o.Source), "from_if_match": optional(o.SourceIfMatch)}
	return operationDocument("rename", o.Key, o.IfMatch, o.IfNoneMatch, action)
}

func (o Delete) document() members {
	return operationDocument("delete", o.Key, o.IfMatch, o.IfNoneMatch, members{})
}

func (o Check) document() members {
	return operationDocument("check", o.Key, o.IfMatch, o.IfNoneMatch, members{})
}

// resolveAddresses replaces the addresses in an operation by their keys.
func resolveAddresses(bucket string, operation members) error {
	for kind, value := range operation {
		action, _ := value.(members)
		for member, value := range action {
			name, _ := value.(exactKey)
			scheme, path, isAddress := strings.Cut(string(name), "://")
			// The key of an upload is exact, even if it looks like an address.
			if !isAddress || !strings.EqualFold(scheme, "s3") || kind == "complete" {
				continue
			}
			named, key, _ := strings.Cut(path, "/")
			if named != bucket {
				return failure("InvalidArgument", "%q is not in the bucket %s of the commit", name, bucket)
			}
			action[member] = exactKey(key)
		}
	}
	return nil
}

// CommitOptions are the options of Commit.
type CommitOptions struct {
	// Token makes several calls take effect once. By default each call has its own.
	Token string
}

// CommitResult has one result for each operation.
type CommitResult struct {
	Time time.Time
	// Position is that of the last change in the change log.
	Position string
	Results  []OperationResult
}

// OperationResult is what an operation has written.
type OperationResult struct {
	Key, Etag, Position string
	Size                int64
	VersionID           string `json:"version_id"`
	DeleteMarker        bool   `json:"delete_marker"`
}

// OperationError says for which operation a commit was refused. It wraps the *Error.
type OperationError struct {
	// Index is counted from 0.
	Index int
	// Condition names one that has failed, such as "If-Match".
	Condition string
	Err       *Error
}

func (e *OperationError) Error() string { return e.Err.Error() }

func (e *OperationError) Unwrap() error { return e.Err }

func tokenOrNew(given string) (string, error) {
	if given != "" {
		return given, nil
	}
	random := make([]byte, 16)
	_, err := rand.Read(random)
	return hex.EncodeToString(random), err
}

func checkBucket(bucket string) error {
	if bucket == "" || strings.Contains(bucket, "/") {
		return failure("InvalidArgument", "%q is not the name of a bucket", bucket)
	}
	return nil
}

// Commit carries out all operations or none. A call takes effect once, however often its request is repeated. If one
// operation is the cause of a refusal, the error is an *OperationError.
func (c *Client) Commit(ctx context.Context, bucket string, operations []Operation, options CommitOptions) (result CommitResult, _ error) {
	if err := checkBucket(bucket); err != nil {
		return result, err
	}
	if c.asOf != "" {
		return result, failure("InvalidRequest", "a client for a point in time can only read")
	}
	token, err := tokenOrNew(options.Token)
	if err != nil {
		return result, err
	}
	documents := make([]members, len(operations))
	for index, operation := range operations {
		documents[index] = operation.document()
		if err := resolveAddresses(bucket, documents[index]); err != nil {
			return result, err
		}
	}
	wanted := call{method: "POST", path: "/v1/buckets/" + bucket + "/commit"}
	got, err := c.exchange(ctx, wanted, members{"token": token, "operations": documents}, &result)
	var refused *Error
	if details := got.refusal().Details; errors.As(err, &refused) && details.Operation != nil {
		return result, &OperationError{Index: *details.Operation, Condition: details.Condition, Err: refused}
	}
	if err == nil && len(result.Results) != len(operations) {
		err = failure("InvalidAnswer", "the answer lacks the results")
	}
	return result, err
}

// RenameOptions are the options of Client.Rename.
type RenameOptions struct {
	// IfMatch and IfNoneMatch are conditions on the new name. With IfNoneMatch "*", no object is replaced.
	IfMatch, IfNoneMatch string
	SourceIfMatch        string
	// Token is as in CommitOptions.
	Token string
}

// Rename renames an object inside of its bucket. With versioning, it returns the ID of the new version.
func (c *Client) Rename(ctx context.Context, address, newAddress string, options RenameOptions) (versionID string, _ error) {
	source, err := c.object(address)
	if err != nil {
		return "", err
	}
	target, err := c.object(newAddress)
	if err != nil {
		return "", err
	}
	// The store would take the name of another bucket for the beginning of a key.
	if source.bucket != target.bucket || source.key == "" || target.key == "" {
		return "", failure("InvalidArgument", "a rename needs two keys in one bucket")
	}
	token, err := tokenOrNew(options.Token)
	if err != nil {
		return "", err
	}
	headers := values{
		"if-match":                     options.IfMatch,
		"if-none-match":                options.IfNoneMatch,
		"x-amz-client-token":           token,
		"x-amz-rename-source":          escapePath(source.path()),
		"x-amz-rename-source-if-match": options.SourceIfMatch,
	}
	// Cairn ignores this. MinIO takes a rename for an upload, and would empty the
	// destination if it did not refuse the class.
	headers["x-amz-storage-class"] = "UNCHANGED"
	for name, value := range headers {
		if value == "" {
			delete(headers, name)
		} else if !headerValue.MatchString(value) {
			return "", failure("InvalidArgument", "a condition or a token must be printable ASCII")
		}
	}
	got, err := c.send(ctx, call{method: "PUT", path: target.path(), query: values{"renameObject": ""}, headers: headers})
	if err != nil {
		return "", err
	}
	// The page of a proxy has a body, and a store that takes the request for an upload sends an ETag.
	if len(got.body) > 0 || got.headers.Get("etag") != "" {
		return "", failure("InvalidAnswer", "the answer is not that of a rename")
	}
	return got.headers.Get("x-amz-version-id"), nil
}
