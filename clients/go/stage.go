package cairnstore

import (
	"context"
	"io"
	"strconv"
)

// Stage uploads size bytes, for example of an *os.File or a *bytes.Reader, and returns the operation with which Commit
// makes them an object. The content must not change meanwhile.
func (c *Client) Stage(ctx context.Context, content io.ReaderAt, size int64, address string, options UploadOptions) (Complete, error) {
	target, err := c.object(address)
	if err != nil {
		return Complete{}, err
	}
	wanted, err := attributesOf(options)
	if err != nil {
		return Complete{}, err
	}
	if options.Base != "" {
		return Complete{}, failure("InvalidArgument", "Stage sends the whole content, so it takes no Base")
	}
	if size < 0 {
		return Complete{}, failure("InvalidArgument", "the size of the content must be known")
	}
	if err := addHash(wanted.headers, content, size); err != nil {
		return Complete{}, about(target, err)
	}
	pieces := spans(size, partLengthFor(size))
	if size == 0 {
		pieces = []piece{{}}
	}
	count := newCounter(options.Progress, options.Notice)
	staged := Complete{Key: target.key, Parts: make([]Part, len(pieces))}
	err = target.withUpload(ctx, wanted.headers, func(uploadID string) error {
		staged.UploadID = uploadID
		return each(pieces, func(index int, next piece) error {
			query := values{"uploadId": uploadID, "partNumber": strconv.Itoa(index + 1)}
			etag, err := target.sendPart(ctx, content, next, query, count)
			staged.Parts[index] = Part{Number: index + 1, Etag: etag}
			return err
		})
	})
	if count.file(err) != nil {
		return Complete{}, about(target, err)
	}
	return staged, nil
}

// Discard frees what Stage has uploaded, unless it was committed.
func (c *Client) Discard(ctx context.Context, bucket string, staged Complete) error {
	if err := checkBucket(bucket); err != nil {
		return err
	}
	// Without them, the request would delete the object or the bucket.
	if staged.Key == "" || staged.UploadID == "" {
		return failure("InvalidArgument", "the operation names no upload")
	}
	_, err := c.send(ctx, call{method: "DELETE", path: "/" + bucket + "/" + staged.Key, query: values{"uploadId": staged.UploadID}})
	if hasCode(err, "NoSuchUpload") {
		return nil
	}
	return err
}
