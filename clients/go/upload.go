package cairnstore

import (
	"context"
	"encoding/xml"
	"fmt"
	"os"
	"strconv"
)

// These are variables so that a test can upload parts of chunks with a small file.
var objectChunksMax, partChunks = 10_000, 1_000

type upload struct {
	object
	file        *os.File
	opened      os.FileInfo
	old         listing
	contentType string
	count       *counter
}

// partLengthFor returns the length of the parts of a file that is uploaded through S3.
func partLengthFor(size int64) int64 {
	if needed := (size + 10_000<<20 - 1) / (10_000 << 20) << 20; needed > partLength {
		return needed
	}
	return partLength
}

func uploadFile(ctx context.Context, next pair, contentType string, count *counter) (err error) {
	u := upload{object: next.object, contentType: contentType, count: count}
	if u.file, err = os.Open(next.path); err != nil {
		return err
	}
	defer u.file.Close()
	if u.opened, err = u.file.Stat(); err != nil {
		return err
	}
	switch u.old, err = u.list(ctx); {
	case err != nil:
		return err
	case u.old.AcceptsChunks && u.opened.Size() > chunkMin:
		return u.inChunks(ctx)
	case u.opened.Size() > partLength:
		return u.inParts(ctx)
	}
	return u.atOnce(ctx)
}

func (u upload) checkUnchanged() error {
	now, err := u.file.Stat()
	if err == nil && (now.Size() != u.opened.Size() || !now.ModTime().Equal(u.opened.ModTime())) {
		return failure("FileChanged", "%s has changed during the upload", u.file.Name())
	}
	return err
}

func (u upload) isStored(pieces []piece) bool {
	if u.old.Etag == "" || u.contentType != "" || u.old.Size != u.opened.Size() || len(u.old.Chunks) != len(pieces) {
		return false
	}
	for index, next := range pieces {
		if next.Sha256 != u.old.Chunks[index].Sha256 {
			return false
		}
	}
	return true
}

func (u upload) atOnce(ctx context.Context) error {
	size := u.opened.Size()
	content, err := readAt(u.file, 0, size)
	if err == nil {
		err = u.checkUnchanged()
	}
	var pieces []piece
	if size > 0 {
		pieces = []piece{{Sha256: digest(content)}}
	}
	done := Progress{Bytes: size}
	if err == nil && !u.isStored(pieces) {
		_, err = u.client.send(ctx, call{method: "PUT", path: u.path(), headers: values{"content-type": u.contentType}, body: content})
		done.Transferred = size
	}
	if err == nil {
		u.count.add(done)
	}
	return err
}

// multipart runs a multipart upload. send gets the index and the query of a part, and returns its ETag.
func (u upload) multipart(ctx context.Context, parts int, send func(int, values) (string, error)) error {
	var begun struct{ UploadId string }
	got, err := u.client.send(ctx, call{"POST", u.path(), values{"uploads": ""}, values{"content-type": u.contentType}, nil})
	if err != nil {
		return err
	}
	if err := xml.Unmarshal(got.body, &begun); err != nil {
		return err
	}
	elements, query := make([]any, parts), values{"uploadId": begun.UploadId}
	err = each(elements, func(index int, _ any) error {
		etag, err := send(index, values{"uploadId": begun.UploadId, "partNumber": strconv.Itoa(index + 1)})
		elements[index] = fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", index+1, etag)
		return err
	})
	if err == nil {
		err = u.checkUnchanged()
	}
	if err == nil {
		document := "<CompleteMultipartUpload>" + fmt.Sprint(elements...) + "</CompleteMultipartUpload>"
		// A completion can fail after its status was sent.
		if got, err = u.client.send(ctx, call{"POST", u.path(), query, nil, []byte(document)}); got.refusal().Code != "" {
			err = got.failure()
		}
	}
	if err != nil {
		_, _ = u.client.send(context.Background(), call{method: "DELETE", path: u.path(), query: query})
	}
	return err
}

func (u upload) inParts(ctx context.Context) error {
	parts := spans(u.opened.Size(), partLengthFor(u.opened.Size()))
	return u.multipart(ctx, len(parts), func(index int, query values) (string, error) {
		content, err := readAt(u.file, parts[index].Offset, parts[index].Length)
		if err != nil {
			return "", err
		}
		got, err := u.client.send(ctx, call{"PUT", u.path(), query, nil, content})
		if err == nil {
			u.count.add(Progress{Bytes: parts[index].Length, Transferred: parts[index].Length})
		}
		return got.headers.Get("etag"), err
	})
}

func batches[T any](items []T, length int) (all [][]T) {
	for ; len(items) > length; items = items[length:] {
		all = append(all, items[:length])
	}
	return append(all, items)
}

func (u upload) inChunks(ctx context.Context) error {
	pieces, err := u.sendMissing(ctx)
	if err == nil {
		err = u.checkUnchanged()
	}
	if err != nil || u.isStored(pieces) {
		return err
	}
	if len(pieces) <= objectChunksMax {
		_, err = u.commit(ctx, pieces, nil, u.contentType)
		return err
	}
	parts := batches(pieces, partChunks)
	return u.multipart(ctx, len(parts), func(index int, query values) (string, error) {
		return u.commit(ctx, parts[index], query, "")
	})
}

// sendMissing cuts the file, and uploads the chunks that the account lacks.
func (u upload) sendMissing(ctx context.Context) (pieces []piece, _ error) {
	known, running, chunks, end := map[string]bool{}, newGroup(), Chunks(u.file), int64(0)
	for _, next := range u.old.Chunks {
		known[next.Sha256] = true
	}
	for ctx.Err() == nil && chunks.Scan() {
		next := piece{Offset: end, Length: int64(len(chunks.Bytes())), Sha256: digest(chunks.Bytes())}
		pieces, end = append(pieces, next), end+next.Length
		if known[next.Sha256] {
			u.count.add(Progress{Bytes: next.Length})
		} else if known[next.Sha256] = true; !running.start(func() error { return u.offer(ctx, next) }) {
			break
		}
	}
	for _, err := range []error{running.wait(), ctx.Err(), chunks.Err()} {
		if err != nil {
			return nil, err
		}
	}
	return pieces, nil
}

func (u upload) offer(ctx context.Context, next piece) error {
	var reply struct{ Missing []string }
	_, err := u.client.exchange(ctx, call{method: "POST", path: "/cas/missing"}, map[string]any{"chunks": []string{next.Sha256}}, &reply)
	if err == nil && len(reply.Missing) > 0 {
		err = u.put(ctx, next)
	}
	if err == nil {
		u.count.add(Progress{Bytes: next.Length})
	}
	return err
}

func (u upload) put(ctx context.Context, next piece) error {
	chunk, err := readAt(u.file, next.Offset, next.Length)
	if err == nil && digest(chunk) != next.Sha256 {
		err = failure("FileChanged", "%s has changed during the upload", u.file.Name())
	}
	if err == nil {
		_, err = u.client.send(ctx, call{method: "PUT", path: "/cas/chunks/" + next.Sha256, body: chunk})
	}
	if err == nil {
		u.count.add(Progress{Transferred: next.Length})
	}
	return err
}

// commit makes an object or a part of chunks, and returns its ETag. Chunks of the old object can be gone by now.
func (u upload) commit(ctx context.Context, pieces []piece, query values, contentType string) (string, error) {
	chunks, byDigest := []any{}, map[string]piece{}
	for _, next := range pieces {
		chunks, byDigest[next.Sha256] = append(chunks, map[string]any{"sha256": next.Sha256, "length": next.Length}), next
	}
	document := map[string]any{"chunks": chunks}
	if contentType != "" {
		document["content_type"] = contentType
	}
	var made struct{ Etag string }
	wanted := call{method: "POST", path: "/cas/objects" + u.path(), query: query}
	got, err := u.client.exchange(ctx, wanted, document, &made)
	if missing := got.refusal().Details.Missing; len(missing) > 0 {
		if err = each(missing, func(_ int, name string) error { return u.put(ctx, byDigest[name]) }); err == nil {
			_, err = u.client.exchange(ctx, wanted, document, &made)
		}
	}
	return made.Etag, err
}
