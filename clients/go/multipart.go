package cairnstore

import (
	"context"
	"io"
)

// withUpload begins a multipart upload for step, and aborts it if that fails.
func (o object) withUpload(ctx context.Context, headers values, step func(uploadID string) error) error {
	var begun struct{ UploadId string }
	begin := call{method: "POST", path: o.path(), query: values{"uploads": ""}, headers: headers}
	if err := o.client.document(ctx, begin, "InitiateMultipartUploadResult", &begun); err != nil {
		return err
	}
	err := step(begun.UploadId)
	if err != nil {
		// A lifecycle rule can abort the upload too.
		abort := call{method: "DELETE", path: o.path(), query: values{"uploadId": begun.UploadId}, hasAlternative: true}
		_, _ = o.client.send(context.Background(), abort)
	}
	return err
}

// sendPart uploads a span of a content, and returns its ETag.
func (o object) sendPart(ctx context.Context, content io.ReaderAt, span piece, query values, count *counter) (string, error) {
	body := make([]byte, span.Length)
	// A reader may report its end together with its last bytes.
	if length, err := content.ReadAt(body, span.Offset); length < len(body) {
		return "", err
	}
	got, err := o.client.send(ctx, call{method: "PUT", path: o.path(), query: query, body: body})
	if err == nil {
		count.add(Progress{Bytes: span.Length, Transferred: span.Length})
	}
	return got.headers.Get("etag"), err
}
