package cairnstore

import (
	"context"
	"fmt"
	"net/url"
	"strconv"
	"strings"
)

// partLength is the length of the parts and ranges of objects that do not travel as chunks.
const partLength = 8 << 20

const chunksDenied = "a policy denies chunks, or the bucket belongs to another account"

const blindly = "is written without a comparison, and does not keep an old object's KMS key"

type object struct {
	client               *Client
	bucket, key, version string
}

// piece is all or a range of one chunk in an object.
type piece struct {
	Offset, Length int64
	Sha256         string
	ChunkOffset    int64 `json:"chunk_offset"`
	ChunkLength    int64 `json:"chunk_length"`
	Data           []byte
}

// listing is what the chunk API says about a key. The ETag is empty if the chunks of the object are not known.
type listing struct {
	AcceptsChunks bool `json:"accepts_chunks"`
	Encrypted     bool
	Etag          string
	Size, Next    int64
	Chunks        []piece
	// status is that of a refusal.
	status   int
	isAbsent bool
}

// hasHashes returns whether the hashes of the chunks are those of the bytes of the object.
func (l listing) hasHashes() bool {
	for _, next := range l.Chunks {
		if next.ChunkLength != 0 {
			return false
		}
	}
	return l.Etag != ""
}

func (l listing) hidesHashes() bool {
	for _, next := range l.Chunks {
		if strings.Trim(next.Sha256, "0") == "" {
			return true
		}
	}
	return false
}

// unreadable returns the whole chunks whose hashes the store withholds, because it cannot read them.
func (l listing) unreadable() (pieces []piece) {
	for _, next := range l.Chunks {
		if strings.Trim(next.Sha256, "0") == "" && next.ChunkLength == 0 {
			pieces = append(pieces, next)
		}
	}
	return pieces
}

// obstacle returns why chunks cannot be used, if that is so.
func (l listing) obstacle() string {
	if l.status == 403 {
		return chunksDenied
	}
	if l.hidesHashes() {
		return "it has ranges of chunks, which need cairn:UseChunks"
	}
	if l.Encrypted || (!l.AcceptsChunks && (l.isAbsent || l.status == 0)) {
		return "it is encrypted"
	}
	return "the store does not list its chunks"
}

type listed struct {
	Key  string
	Size int64
}

func (c *Client) object(address string) (object, error) {
	scheme, path, _ := strings.Cut(address, "://")
	bucket, key, _ := strings.Cut(path, "/")
	if !strings.EqualFold(scheme, "s3") || bucket == "" {
		return object{}, failure("InvalidArgument", "%q is not an address such as s3://bucket/key", address)
	}
	return object{client: c, bucket: bucket, key: key}, nil
}

func (o object) path() string { return "/" + o.bucket + "/" + o.key }

func (o object) address() string { return "s3:/" + o.path() }

// asBase returns the header that lets a reader of this object use its chunks from an offset on.
func (o object) asBase(offset int64) values {
	query := canonicalQuery(values{"versionId": o.version, "offset": strconv.FormatInt(offset, 10)}, nil)
	return values{"x-cairn-base": escapePath(o.path())[1:] + "?" + query}
}

// folder returns the key as a prefix.
func (o object) folder() string {
	if o.key == "" || strings.HasSuffix(o.key, "/") {
		return o.key
	}
	return o.key + "/"
}

func (o object) with(key string) object {
	o.key = key
	return o
}

// spans divides a size into pieces of one length.
func spans(size, step int64) (pieces []piece) {
	for offset := int64(0); offset < size; offset += step {
		pieces = append(pieces, piece{Offset: offset, Length: step})
	}
	if len(pieces) > 0 {
		last := &pieces[len(pieces)-1]
		last.Length = size - last.Offset
	}
	return pieces
}

func (o object) read(ctx context.Context, method string, headers values) (answer, error) {
	return o.client.send(ctx, call{method: method, path: o.path(), query: values{"versionId": o.version}, headers: headers})
}

func (o object) head(ctx context.Context, headers values) (answer, error) {
	got, err := o.read(ctx, "HEAD", headers)
	if err != nil {
		// Only the answer to a GET names the cause.
		if _, cause := o.read(ctx, "GET", values{"range": "bytes=0-0"}); cause != nil {
			return got, cause
		}
	}
	return got, err
}

// checkedParts returns the headers of the parts if the checksum of the object is composed of theirs, and else its own.
func (o object) checkedParts(ctx context.Context, head values) ([]values, error) {
	for name, value := range head {
		if count := partsIn(value); strings.HasPrefix(name, "x-amz-checksum-") && count > 0 && count <= 10_000 {
			parts := make([]values, count)
			headers := values{"x-amz-checksum-mode": "ENABLED", "if-match": head["etag"]}
			return parts, each(parts, func(index int, _ values) error {
				query := values{"versionId": o.version, "partNumber": strconv.Itoa(index + 1)}
				got, err := o.client.send(ctx, call{method: "HEAD", path: o.path(), query: query, headers: headers})
				parts[index] = got.fields()
				return err
			})
		}
	}
	return []values{head}, nil
}

// beforeWrite returns the headers of the object that a write replaces, or nil if it is absent or hidden from the user.
func (o object) beforeWrite(ctx context.Context, namesEncryption, isEncrypted bool, count *counter) (values, error) {
	// This asks whether the store knows that the object cannot be read. Other stores ignore it.
	const dataCheck = "cairn-check-data"
	got, err := o.read(ctx, "HEAD", values{"x-amz-checksum-mode": "ENABLED", "prefer": dataCheck})
	if got.status == 403 {
		// Only the checksum needs the permission to use the KMS key.
		got, err = o.read(ctx, "HEAD", values{"prefer": dataCheck})
	}
	if !namesEncryption && (got.status == 400 || (got.status == 403 && isEncrypted)) {
		refused, cause := o.read(ctx, "GET", values{"range": "bytes=0-0"})
		if hasCode(cause, "InvalidRequest") {
			message := "the encryption of the old object cannot be kept, so name one: " + refused.refusal().Message
			return nil, &Error{Code: "InvalidRequest", Message: message, Status: refused.status}
		}
		if cause != nil {
			return nil, cause
		}
		return nil, err
	}
	if !contains([]int{400, 403, 404}, got.status) {
		return got.fields(), err
	}
	// What a proxy answers says nothing about the object.
	if got.headers.Get("x-amz-request-id") == "" {
		if cause, _ := o.read(ctx, "GET", values{"range": "bytes=0-0"}); cause.status != got.status || cause.refusal().Code == "" {
			return nil, failure("InvalidAnswer", "the status %d does not come from the store", got.status)
		}
	}
	if got.status == 403 && !namesEncryption {
		count.notice("you may not read "+o.address()+" or see that it is absent, so it "+blindly, blindly)
	}
	return nil, nil
}

// tags returns the tags, or no tags if the user may not read them.
func (o object) tags(ctx context.Context) values {
	var found struct {
		Tags []struct{ Key, Value string } `xml:"TagSet>Tag"`
	}
	_ = o.client.document(ctx, call{method: "GET", path: o.path(), lists: url.Values{"tagging": {""}}}, "Tagging", &found)
	tags := values{}
	for _, tag := range found.Tags {
		tags[tag.Key] = tag.Value
	}
	return tags
}

func (o object) rangeCall(etag string, wanted piece) call {
	span := fmt.Sprintf("bytes=%d-%d", wanted.Offset, wanted.Offset+wanted.Length-1)
	headers := values{"range": span, "if-match": `"` + etag + `"`}
	return call{method: "GET", path: o.path(), query: values{"versionId": o.version}, headers: headers}
}

// readRange reads a piece through S3, if the object still has this ETag.
func (o object) readRange(ctx context.Context, etag string, wanted piece) ([]byte, error) {
	got, err := o.client.send(ctx, o.rangeCall(etag, wanted))
	if got.status == 412 {
		return nil, &Error{"PreconditionFailed", "the object was replaced during the download", got.status}
	}
	if err == nil && int64(len(got.body)) != wanted.Length {
		return nil, failure("InvalidAnswer", "the answer is not the range that was asked for")
	}
	return got.body, err
}

// list lists all chunks. A lasting refusal leads to S3, whose answer then names the cause.
func (o object) list(ctx context.Context) (whole listing, _ error) {
	for {
		var page listing
		query := values{"versionId": o.version, "offset": strconv.FormatInt(whole.Next, 10)}
		wanted := call{method: "GET", path: "/cas/objects" + o.path(), query: query, headers: o.asBase(0)}
		got, err := o.client.exchange(ctx, wanted, nil, &page)
		switch {
		case err != nil && (got.status == 0 || isPassing(got.status)):
			return listing{}, err
		case err != nil:
			accepts := got.refusal().Details.AcceptsChunks
			isAbsent := got.status == 404 && accepts != nil
			return listing{AcceptsChunks: accepts != nil && *accepts, status: got.status, isAbsent: isAbsent}, nil
		case page.Encrypted || (whole.Next != 0 && page.Etag != whole.Etag):
			return listing{AcceptsChunks: page.AcceptsChunks, Encrypted: page.Encrypted}, nil
		}
		page.Chunks = append(whole.Chunks, page.Chunks...)
		if whole = page; whole.Next == 0 {
			return whole, nil
		}
	}
}

// below returns the objects whose keys begin with this one.
func (o object) below(ctx context.Context) (all []listed, _ error) {
	query := values{"list-type": "2", "encoding-type": "url", "prefix": o.key}
	for {
		var page struct {
			Contents              []listed
			NextContinuationToken string
			IsTruncated           bool
		}
		err := o.client.document(ctx, call{method: "GET", path: "/" + o.bucket, query: query}, "ListBucketResult", &page)
		if err != nil {
			return nil, err
		}
		for _, found := range page.Contents {
			if found.Key, err = url.QueryUnescape(found.Key); err != nil {
				return nil, err
			}
			all = append(all, found)
		}
		if page.NextContinuationToken == "" && page.IsTruncated {
			return nil, failure("InvalidAnswer", "the listing is incomplete, and names no next page")
		}
		if page.NextContinuationToken == "" {
			return all, nil
		}
		query["continuation-token"] = page.NextContinuationToken
	}
}
