package cairnstore

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"unicode/utf8"
)

// These are variables so that a test can upload parts of chunks with a small file.
var objectChunksMax, partChunks = 10_000, 1_000

const (
	baseChunksMax = 100_000
	// The store names first the chunks that the user cannot reach, and then those that it has lost.
	commitRepeats = 2
	// For a file up to this length, the search for a base costs too much of what it can save.
	unsearchedMax = 16 << 20
	// One request asks which chunks are missing among so many bytes.
	batchLength  = 8 << 20
	unusableBase = "its base is not used: the base is absent, encrypted, unreadable or a folder without a final /"
)

// A bad connection causes these refusals, so they only interrupt an upload.
var connectionFaults = []string{"BadDigest", "IncompleteBody", "RequestTimeout"}

type upload struct {
	object
	file   *os.File
	opened os.FileInfo
	old    listing
	// reused has the chunks in reusable. Until chooseBase has run, it is the base that the caller has named.
	reused   object
	reusable listing
	wanted   attributes
	// headers are those of a new content.
	headers values
	count   *counter
	// doneInChunks is taken back from the progress if S3 has to be used after all.
	doneInChunks *atomic.Int64
}

// partLengthFor returns the length of the parts of a file that is uploaded through S3.
func partLengthFor(size int64) int64 {
	if needed := (size + 10_000<<20 - 1) / (10_000 << 20) << 20; needed > partLength {
		return needed
	}
	return partLength
}

func uploadFile(ctx context.Context, next pair, base object, wanted attributes, count *counter) (err error) {
	u := upload{object: next.object, reused: base, wanted: wanted, count: count, doneInChunks: new(atomic.Int64)}
	if !utf8.ValidString(u.key) {
		return failure("InvalidArgument", "a name that is not UTF-8 cannot be a key")
	}
	// Opening a pipe would wait for a writer.
	if info, err := os.Stat(next.path); err == nil && !info.Mode().IsRegular() {
		return failure("InvalidArgument", "%s is not a regular file", next.path)
	}
	if u.file, err = os.Open(next.path); err != nil {
		return err
	}
	defer u.file.Close()
	if u.opened, err = u.file.Stat(); err != nil {
		return err
	}
	// The files of /proc claim to be empty.
	if _, err := readAt(u.file, 0, 1); err == nil && u.opened.Size() == 0 {
		return failure("InvalidArgument", "%s: its length is not known", next.path)
	}
	if u.old, err = u.list(ctx); err != nil {
		return err
	}
	if u.old.Size == u.opened.Size() && len(u.old.unreadable()) > 0 {
		u.heal(ctx)
		if u.old, err = u.list(ctx); err != nil {
			return err
		}
	}
	var stored values
	hasHashes := u.old.hasHashes()
	fitsHashes := hasHashes && hasAllChunks(u.file, u.opened.Size(), u.old)
	if !u.old.isAbsent && !(fitsHashes && wanted.isEmpty()) {
		if stored, err = u.beforeWrite(ctx, wanted.headers[encryptionHeader] != "", u.old.Encrypted, count); err != nil {
			return err
		}
		// The object can have been replaced between the two requests.
		hasHashes = hasHashes && stored["etag"] == `"`+u.old.Etag+`"`
	}
	u.headers = wanted.forNewContent(stored)
	u.describeFile()
	var isStored bool
	if hasHashes {
		isStored = fitsHashes
	} else if isStored, err = u.isStored(ctx, stored); err != nil {
		return err
	}
	if isStored {
		return u.keep(ctx, stored)
	}
	err = u.write(ctx)
	if lost := strings.Join(wanted.lost(stored, u.headers), ", "); err == nil && lost != "" {
		count.notice(u.address()+": the new content does not inherit "+lost, u.address())
	}
	return err
}

// describeFile gives a new content the type that the name of its file or its key suggests, and the time of the file.
func (u upload) describeFile() {
	if guessed := guessType(u.opened.Name(), u.key); guessed != "" && u.headers["content-type"] == "" {
		u.headers["content-type"] = guessed
	}
	if modified := u.opened.ModTime(); modified.Unix() >= 0 {
		addTime(u.headers, fmt.Sprintf("%d.%09d", modified.Unix(), modified.Nanosecond()))
	}
}

// heal sends the bytes of the unreadable chunks. If the file is the original, all objects with them are healed.
func (u upload) heal(ctx context.Context) {
	defer u.endLeases(ctx)
	for _, next := range u.old.unreadable() {
		chunk, err := readAt(u.file, next.Offset, next.Length)
		next.Sha256 = digest(chunk)
		// The store may refuse chunks and still accept the object.
		if err != nil || u.put(ctx, next) != nil {
			return
		}
	}
}

func (u upload) keep(ctx context.Context, stored values) error {
	if len(u.wanted.tags) > 0 && stored != nil {
		stored[taggingHeader] = taggingOf(u.tags(ctx))
	}
	err := u.checkUnchanged()
	if err == nil && !u.wanted.areThoseOf(stored) {
		headers := u.wanted.forSameContent(stored)
		headers["x-amz-copy-source"] = escapePath(u.path())
		headers["x-amz-copy-source-if-match"] = stored["etag"]
		err = u.client.document(ctx, call{method: "PUT", path: u.path(), headers: headers}, "CopyObjectResult", &struct{}{})
	}
	if err == nil {
		u.count.add(Progress{Bytes: u.opened.Size()})
	}
	return err
}

func (u upload) write(ctx context.Context) error {
	var obstacle string
	switch {
	case u.opened.Size() <= chunkMin:
		return u.atOnce(ctx)
	case u.headers[encryptionHeader] != "":
		obstacle = "it is encrypted"
		// A user who may not list the bucket gets 403 for a new key too.
	case !u.old.AcceptsChunks && u.old.status != 403:
		obstacle = u.old.obstacle()
	case u.headers[classHeader] != "":
		obstacle = "the chunk API cannot set " + classHeader
	default:
		var err error
		if obstacle, err = u.tryChunks(ctx); obstacle == "" {
			return err
		}
	}
	send := u.atOnce
	if u.opened.Size() > partLength {
		send = u.inParts
		if obstacle != "it is encrypted" {
			if err := addHash(u.headers, u.file, u.opened.Size()); err != nil {
				return err
			}
		}
	}
	err := send(ctx)
	if err == nil {
		u.count.travelsWhole(u.object, obstacle)
	}
	return err
}

// tryChunks uploads in chunks, or returns why S3 has to be used. After an interruption the leases stay, to resume.
func (u upload) tryChunks(ctx context.Context) (obstacle string, _ error) {
	u.reused, u.reusable = u.chooseBase(ctx)
	err := u.inChunks(ctx)
	if hasCode(err, "QuotaExceeded") && u.doneInChunks.Load() < u.opened.Size() {
		// The chunks of an interrupted upload of another content may have filled the quota.
		u.endLeases(ctx)
		u.count.add(Progress{Bytes: -u.doneInChunks.Swap(0)})
		if _, err = u.file.Seek(0, io.SeekStart); err == nil {
			err = u.inChunks(ctx)
		}
	}
	var refusal *Error
	isRefused := errors.As(err, &refusal) && refusal.Status != 0 && !isPassing(refusal.Status)
	if (isRefused && !contains(connectionFaults, refusal.Code)) || hasCode(err, "FileChanged") {
		u.endLeases(ctx)
	}
	switch {
	case hasCode(err, "AccessDenied"):
		obstacle = chunksDenied
	case hasCode(err, "InvalidRequest") && !u.old.AcceptsChunks:
		obstacle = "it is encrypted"
	default:
		return "", err
	}
	u.count.add(Progress{Bytes: -u.doneInChunks.Load()})
	return obstacle, nil
}

// chooseBase returns the object whose chunks are reused: the named base, a sibling of a long file, or the old object.
// A base only saves traffic, so failures are ignored.
func (u upload) chooseBase(ctx context.Context) (object, listing) {
	base := u.reused
	if base.bucket == "" && u.opened.Size() > unsearchedMax && len(u.old.Chunks) == 0 {
		var found struct{ Key string }
		query := values{"sibling": fmt.Sprint(u.opened.Size() / 2)}
		search := call{method: "GET", path: "/cas/objects" + u.path(), query: query, headers: u.asBase(0)}
		if _, err := u.client.exchange(ctx, search, nil, &found); err == nil && found.Key != "" {
			base = u.with(found.Key)
		}
	}
	if base.bucket != "" {
		if chunks, _ := base.list(ctx); len(chunks.Chunks) > 0 {
			return base, chunks
		}
		u.count.notice(u.address()+": "+unusableBase, unusableBase)
	}
	return u.object, u.old
}

// leasing adds the headers that lease chunks only until the object is made.
func (u upload) leasing(wanted call) call {
	if wanted.headers == nil {
		wanted.headers = values{}
	}
	wanted.headers["x-cairn-target"] = escapePath(u.path())[1:]
	wanted.headers["x-cairn-target-size"] = strconv.FormatInt(u.opened.Size(), 10)
	return wanted
}

func (u upload) endLeases(ctx context.Context) {
	// Leases also end with their time, so a failure does not matter.
	_, _ = u.client.send(ctx, u.leasing(call{method: "DELETE", path: "/cas/leases", hasAlternative: true}))
}

func (u upload) checkUnchanged() error {
	now, err := u.file.Stat()
	if err == nil && (now.Size() != u.opened.Size() || !now.ModTime().Equal(u.opened.ModTime())) {
		return failure("FileChanged", "%s has changed during the upload", u.file.Name())
	}
	return err
}

// isStored compares by the headers. If they do not tell, it reads the object up to its first difference.
func (u upload) isStored(ctx context.Context, stored values) (bool, error) {
	if verdict := stored["x-cairn-data"]; verdict != "" && verdict != "readable" {
		return false, nil
	}
	if result, err := compare(u.file, u.opened.Size(), stored); err != nil || result != unknown {
		return result == equal, err
	}
	for _, next := range spans(u.opened.Size(), partLength) {
		content, err := u.readRange(ctx, strings.Trim(stored["etag"], `"`), next)
		var refusal *Error
		if errors.As(err, &refusal) && contains([]int{403, 404, 412, 422}, refusal.Status) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		u.count.add(Progress{Transferred: next.Length})
		next.Sha256 = digest(content)
		if found(u.file, next.Offset, next) == nil {
			return false, nil
		}
	}
	if u.opened.Size() > chunkMin {
		u.count.travelsWhole(u.object, "only reading it shows that it equals the file")
	}
	return true, nil
}

func (u upload) atOnce(ctx context.Context) error {
	size := u.opened.Size()
	content, err := readAt(u.file, 0, size)
	if err == nil {
		err = u.checkUnchanged()
	}
	if err == nil {
		var got answer
		got, err = u.client.send(ctx, call{method: "PUT", path: u.path(), headers: u.headers, body: content})
		if err == nil && got.headers.Get("etag") == "" {
			err = failure("InvalidAnswer", "the answer lacks the ETag")
		}
	}
	if err == nil {
		u.count.add(Progress{Bytes: size, Transferred: size})
	}
	return err
}

// multipart runs a multipart upload. send gets the index and the query of a part, and returns its ETag.
func (u upload) multipart(ctx context.Context, parts int, send func(int, values) (string, error)) error {
	return u.withUpload(ctx, u.headers, func(uploadID string) error {
		elements := make([]any, parts)
		err := each(elements, func(index int, _ any) error {
			etag, err := send(index, values{"uploadId": uploadID, "partNumber": strconv.Itoa(index + 1)})
			elements[index] = fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", index+1, etag)
			return err
		})
		if err == nil {
			err = u.checkUnchanged()
		}
		if err != nil {
			return err
		}
		document := "<CompleteMultipartUpload>" + fmt.Sprint(elements...) + "</CompleteMultipartUpload>"
		end := call{method: "POST", path: u.path(), query: values{"uploadId": uploadID}, body: []byte(document)}
		return u.client.document(ctx, end, "CompleteMultipartUploadResult", &struct{}{})
	})
}

func (u upload) inParts(ctx context.Context) error {
	parts := spans(u.opened.Size(), partLengthFor(u.opened.Size()))
	return u.multipart(ctx, len(parts), func(index int, query values) (string, error) {
		return u.sendPart(ctx, u.file, parts[index], query, u.count)
	})
}

func batches[T any](items []T, length int) (all [][]T) {
	for ; len(items) > length; items = items[length:] {
		all = append(all, items[:length])
	}
	return append(all, items)
}

func (u upload) inChunks(ctx context.Context) error {
	// The MD5 is the slowest step, so it runs meanwhile. After a failure, closing the file ends it.
	hashed, headers := make(chan error, 1), values{}
	for name, value := range u.headers {
		headers[name] = value
	}
	go func() { hashed <- addHash(headers, u.file, u.opened.Size()) }()
	pieces, err := u.sendMissing(ctx)
	if err == nil {
		err = <-hashed
		u.headers = headers
	}
	if err == nil {
		err = u.checkUnchanged()
	}
	if err != nil {
		return err
	}
	if len(pieces) <= objectChunksMax {
		_, err = u.commit(ctx, pieces, nil, u.base(0), u.headers)
		return err
	}
	parts := batches(pieces, partChunks)
	err = u.multipart(ctx, len(parts), func(index int, query values) (string, error) {
		return u.commit(ctx, parts[index], query, u.base(index+1), nil)
	})
	if err == nil {
		u.endLeases(ctx)
	}
	return err
}

// base names the reused object. If it has too many chunks for a base, it selects those around a part.
func (u upload) base(part int) values {
	if len(u.reusable.Chunks) == 0 {
		return nil
	}
	first := part*partChunks - baseChunksMax/2
	if last := len(u.reusable.Chunks) - baseChunksMax; first > last {
		first = last
	}
	if first < 0 {
		first = 0
	}
	return u.reused.asBase(u.reusable.Chunks[first].Offset)
}

func (u upload) countChunk(done piece) {
	u.doneInChunks.Add(done.Length)
	u.count.add(Progress{Bytes: done.Length})
}

// chunks keeps the blocks of an object from an S3 client, if half of the file still fits them. All borders are kept
// then. With a mix of old and new ones, nobody could compare the file with its receipt.
func (u upload) chunks() *bufio.Scanner {
	if len(u.reusable.Chunks) == 0 || u.reusable.Chunks[0].Length < partMin {
		return Chunks(u.file)
	}
	size := u.opened.Size()
	step := u.reusable.Chunks[0].Length
	count := (size + step - 1) / step
	isUsable := count <= int64(objectChunksMax) && contains(likelyPartLengths(size, count), step)
	var fitting int64
	for _, next := range u.reusable.Chunks {
		isBlock := next.Offset%step == 0 && (next.Length == step || (next.Length < step && next.Offset+next.Length == size))
		if isUsable && isBlock && found(u.file, next.Offset, next) != nil {
			fitting += next.Length
		}
		if 2*fitting >= size {
			return blocks(u.file, int(step))
		}
	}
	if u.reused == u.object {
		u.count.travelsWhole(u.object, "an S3 client wrote it, and too few of its blocks still fit")
	}
	return Chunks(u.file)
}

// sendMissing cuts the file, and uploads the chunks that the account lacks.
func (u upload) sendMissing(ctx context.Context) (pieces []piece, _ error) {
	known, running, chunks, end := map[string]bool{}, newGroup(workers), u.chunks(), int64(0)
	for _, next := range u.reusable.Chunks {
		known[next.Sha256] = true
	}
	var batch []piece
	var err error
	for err == nil && ctx.Err() == nil && chunks.Scan() {
		next := piece{Offset: end, Length: int64(len(chunks.Bytes())), Sha256: digest(chunks.Bytes())}
		pieces, end = append(pieces, next), end+next.Length
		if known[next.Sha256] {
			u.countChunk(next)
		} else {
			known[next.Sha256], batch = true, append(batch, next)
		}
		if len(batch) > 0 && end-batch[0].Offset >= batchLength {
			err, batch = u.offer(ctx, batch, running), nil
		}
	}
	if err == nil && len(batch) > 0 {
		err = u.offer(ctx, batch, running)
	}
	for _, err := range []error{running.wait(), err, ctx.Err(), chunks.Err()} {
		if err != nil {
			return nil, err
		}
	}
	return pieces, nil
}

// offer asks which chunks are missing, and starts their uploads.
func (u upload) offer(ctx context.Context, batch []piece, running *group) error {
	var digests []string
	for _, next := range batch {
		digests = append(digests, next.Sha256)
	}
	var reply struct{ Missing []string }
	ask := u.leasing(call{method: "POST", path: "/cas/missing"})
	if _, err := u.client.exchange(ctx, ask, map[string]any{"chunks": digests}, &reply); err != nil {
		return err
	}
	for _, next := range batch {
		next := next
		send := func() (err error) {
			if contains(reply.Missing, next.Sha256) {
				err = u.put(ctx, next)
			}
			if err == nil {
				u.countChunk(next)
			}
			return err
		}
		if !running.start(send) {
			return running.failure()
		}
	}
	return nil
}

func (u upload) put(ctx context.Context, next piece) error {
	chunk, err := readAt(u.file, next.Offset, next.Length)
	if err == nil {
		send := call{method: "PUT", path: "/cas/chunks/" + next.Sha256, body: chunk, bodyDigest: next.Sha256}
		// The store verifies the hash, so it is computed again only to explain a failure.
		if _, err = u.client.send(ctx, u.leasing(send)); err != nil && digest(chunk) != next.Sha256 {
			err = failure("FileChanged", "%s has changed during the upload", u.file.Name())
		}
	}
	if err == nil {
		u.count.add(Progress{Transferred: next.Length})
	}
	return err
}

// commit makes an object or a part of chunks, and returns its ETag. Chunks of the old object can be gone by now.
func (u upload) commit(ctx context.Context, pieces []piece, query, base, headers values) (string, error) {
	chunks, byDigest := []any{}, map[string]piece{}
	for _, next := range pieces {
		chunks, byDigest[next.Sha256] = append(chunks, map[string]any{"sha256": next.Sha256, "length": next.Length}), next
	}
	document := map[string]any{"chunks": chunks}
	if metadata := metadataIn(headers); len(metadata) > 0 {
		document["metadata"] = metadata
	}
	if contentType := headers["content-type"]; contentType != "" {
		document["content_type"] = contentType
	}
	if headers[taggingHeader] != "" {
		document["tags"] = u.wanted.tags
	}
	var made struct{ Etag string }
	wanted := u.leasing(call{method: "POST", path: "/cas/objects" + u.path(), query: query, headers: base})
	got, err := u.client.exchange(ctx, wanted, document, &made)
	for repeats := 0; repeats < commitRepeats; repeats++ {
		missing := got.refusal().Details.Missing
		if len(missing) == 0 {
			break
		}
		if err = each(missing, func(_ int, name string) error { return u.put(ctx, byDigest[name]) }); err != nil {
			break
		}
		got, err = u.client.exchange(ctx, wanted, document, &made)
	}
	if err == nil && made.Etag == "" {
		err = failure("InvalidAnswer", "the answer lacks the ETag")
	}
	return made.Etag, err
}
