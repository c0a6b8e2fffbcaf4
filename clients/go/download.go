package cairnstore

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
)

const (
	// The bytes that the workers hold at once, unless two chunks are longer.
	bufferedMax = 32 << 20
	// The disk writes during the download, so that little is left for the last flush.
	flushStep = 32 << 20
)

type download struct {
	object
	target string
	// old is the file that the download replaces, and info describes it. Both can be nil.
	old   *os.File
	info  os.FileInfo
	count *counter
}

func downloadFile(ctx context.Context, next pair, count *counter) (err error) {
	d := download{object: next.object, target: next.path, count: count}
	if info, absent := os.Stat(d.target); absent == nil {
		if !info.Mode().IsRegular() {
			return failure("InvalidArgument", "%s is not a file", d.target)
		}
		if d.old, err = os.Open(d.target); err != nil {
			return err
		}
		defer d.old.Close()
		d.info = info
	} else if !errors.Is(absent, fs.ErrNotExist) {
		return absent
	}
	listed, err := d.list(ctx)
	switch {
	case err != nil:
		return err
	case listed.Etag == "" || listed.hidesHashes():
		return d.inRanges(ctx, listed)
	}
	return d.inChunks(ctx, listed)
}

// found returns the bytes at an offset if they are those of the piece.
func found(file *os.File, offset int64, wanted piece) []byte {
	if file == nil {
		return nil
	}
	if content, err := readAt(file, offset, wanted.Length); err == nil && digest(content) == wanted.Sha256 {
		return content
	}
	return nil
}

// replace fills a partial file, and gives it the name of the target once it is durable.
func (d download) replace(etag string, size int64, fill func(*os.File) error) error {
	path, mode := partialPath(d.target, etag), os.FileMode(0o666)
	if d.info != nil {
		mode = d.info.Mode().Perm()
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		return err
	}
	// The owner has to be able to resume.
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, mode|0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	steps := []func() error{func() error { return file.Truncate(size) }, func() error { return fill(file) }, file.Sync}
	if d.info != nil {
		// Windows does not replace an open file.
		steps = append(steps, func() error { return file.Chmod(mode) }, d.old.Close)
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	d.takeOver(file)
	written, err := file.Stat()
	if err != nil {
		return err
	}
	if err := file.Close(); err != nil {
		return err
	}
	if err = os.Rename(path, d.target); err != nil {
		// A concurrent download of the same object shares the file, and may have renamed it already.
		if found, _ := os.Stat(d.target); found != nil && os.SameFile(written, found) {
			return nil
		}
		_ = os.Remove(path)
	}
	return err
}

// byChunk returns the pieces of each chunk.
func byChunk(listed listing) (groups [][]piece, _ error) {
	numbers, end := map[string]int{}, int64(0)
	for _, next := range listed.Chunks {
		if next.Offset != end || next.Length <= 0 || next.Length > answerMax || next.ChunkOffset < 0 {
			break
		}
		if _, isKnown := numbers[next.Sha256]; !isKnown {
			numbers[next.Sha256], groups = len(groups), append(groups, nil)
		}
		groups[numbers[next.Sha256]], end = append(groups[numbers[next.Sha256]], next), end+next.Length
	}
	if end != listed.Size {
		return nil, failure("InvalidAnswer", "the listed chunks do not cover the object")
	}
	return groups, nil
}

// run has adjacent whole chunks, which one request can fetch, each with its pieces. Other chunks are runs of their own.
type run struct {
	span   piece
	groups [][]piece
}

// runsOf returns runs of about 4 MiB, and the length of the longest run.
func runsOf(groups [][]piece) (runs []run, longest int64) {
	end := int64(-1)
	for _, pieces := range groups {
		first := pieces[0]
		isWhole := first.ChunkLength == 0 && first.Data == nil
		if !isWhole || first.Offset != end || runs[len(runs)-1].span.Length >= chunkMax {
			runs = append(runs, run{span: piece{Offset: first.Offset}})
		}
		last := &runs[len(runs)-1]
		last.groups, last.span.Length = append(last.groups, pieces), last.span.Length+first.Length
		if last.span.Length > longest {
			longest = last.span.Length
		}
		if end = first.Offset + first.Length; !isWhole {
			end = -1
		}
	}
	return runs, longest
}

func (d download) inChunks(ctx context.Context, listed listing) error {
	groups, err := byChunk(listed)
	if err != nil {
		return err
	}
	if d.info != nil && hasAllChunks(d.old, d.info.Size(), listed) {
		d.count.add(Progress{Bytes: listed.Size})
		return nil
	}
	offsets := map[string]int64{}
	if d.old != nil {
		for chunks, end := Chunks(d.old), int64(0); ctx.Err() == nil && chunks.Scan(); end += int64(len(chunks.Bytes())) {
			offsets[digest(chunks.Bytes())] = end
		}
	}
	_, absent := os.Stat(partialPath(d.target, listed.Etag))
	return d.replace(listed.Etag, listed.Size, func(partial *os.File) error {
		local := func(wanted piece) []byte {
			if absent == nil {
				if chunk := found(partial, wanted.Offset, wanted); chunk != nil {
					return chunk
				}
			}
			if offset, isCut := offsets[wanted.Sha256]; isCut {
				return found(d.old, offset, wanted)
			}
			return found(d.old, wanted.Offset, wanted)
		}
		return d.fill(ctx, partial, listed.Etag, groups, local)
	})
}

// fill writes all pieces. local returns the chunk of a piece if a file has it.
func (d download) fill(ctx context.Context, partial *os.File, etag string, groups [][]piece, local func(piece) []byte) error {
	runs, longest := runsOf(groups)
	size := workers
	for size > 2 && int64(size)*longest > bufferedMax {
		size--
	}
	buffers := sync.Pool{New: func() any { return make([]byte, longest+bytes.MinRead) }}
	return eachWith(size, runs, func(_ int, next run) (err error) {
		chunks, isFound := make([][]byte, len(next.groups)), false
		for index, pieces := range next.groups {
			chunks[index] = local(pieces[0])
			isFound = isFound || chunks[index] != nil
		}
		if !isFound && (len(chunks) > 1 || (next.span.Length > chunkMax && next.groups[0][0].ChunkLength == 0)) {
			buffer := buffers.Get()
			defer buffers.Put(buffer)
			chunks = d.fetchRun(ctx, etag, next, buffer.([]byte))
		}
		for index, pieces := range next.groups {
			if chunks[index] == nil {
				if chunks[index], err = d.fetch(ctx, pieces[0]); err != nil {
					return err
				}
			}
			if err := d.place(ctx, partial, etag, pieces, chunks[index]); err != nil {
				return err
			}
		}
		if next.span.Offset/flushStep != (next.span.Offset+next.span.Length)/flushStep {
			return partial.Sync()
		}
		return nil
	})
}

// fetchRun returns the verified chunks of a run that one S3 request delivers, which costs the store less.
func (d download) fetchRun(ctx context.Context, etag string, wanted run, buffer []byte) [][]byte {
	chunks, get := make([][]byte, len(wanted.groups)), d.rangeCall(etag, wanted.span)
	get.hasAlternative, get.buffer = true, buffer
	got, err := d.client.send(ctx, get)
	// The chunk API is tried next, and its failure is reported.
	if err != nil || int64(len(got.body)) != wanted.span.Length {
		return chunks
	}
	d.count.add(Progress{Transferred: wanted.span.Length})
	for index, pieces := range wanted.groups {
		if chunk := got.body[pieces[0].Offset-wanted.span.Offset:][:pieces[0].Length]; digest(chunk) == pieces[0].Sha256 {
			chunks[index] = chunk
		}
	}
	return chunks
}

// fetch returns the verified chunk of a piece, if the chunk API delivers it.
func (d download) fetch(ctx context.Context, wanted piece) ([]byte, error) {
	chunk := wanted.Data
	if chunk == nil {
		// What S3 delivers of a range of a chunk could not be verified.
		isWhole := wanted.ChunkLength == 0
		get := call{method: "GET", path: "/cas/chunks/" + wanted.Sha256, headers: d.asBase(wanted.Offset), hasAlternative: isWhole}
		got, err := d.client.send(ctx, get)
		if err != nil && isWhole {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		chunk = got.body
	}
	d.count.add(Progress{Transferred: int64(len(chunk))})
	if digest(chunk) != wanted.Sha256 {
		return nil, nil
	}
	return chunk, nil
}

func (d download) place(ctx context.Context, partial *os.File, etag string, pieces []piece, chunk []byte) (err error) {
	for _, next := range pieces {
		var content []byte
		done := Progress{Bytes: next.Length}
		if next.ChunkOffset <= int64(len(chunk))-next.Length {
			content = chunk[next.ChunkOffset:][:next.Length]
		} else if content, err = d.readRange(ctx, etag, next); err != nil {
			return err
		} else if done.Transferred = next.Length; digest(content) != next.Sha256 {
			return failure("BadDigest", "the bytes at offset %d do not have the SHA-256 of their chunk", next.Offset)
		}
		if _, err := partial.WriteAt(content, next.Offset); err != nil {
			return err
		}
		d.count.add(done)
	}
	return ctx.Err()
}

func (d download) inRanges(ctx context.Context, listed listing) error {
	head, err := d.head(ctx, values{"x-amz-checksum-mode": "ENABLED"})
	if err != nil {
		return err
	}
	etag := strings.Trim(head.headers.Get("etag"), `"`)
	size, err := strconv.ParseInt(head.headers.Get("content-length"), 10, 64)
	if err != nil {
		return err
	}
	if d.old != nil {
		result, err := compare(d.old, d.info.Size(), head.fields())
		if err != nil {
			return err
		}
		if result == equal {
			d.count.add(Progress{Bytes: size})
			return nil
		}
		if size > chunkMin {
			d.count.travelsWhole(d.object, listed.obstacle())
		}
	}
	return d.replace(etag, size, func(partial *os.File) error {
		err := each(spans(size, partLength), func(_ int, next piece) error {
			content, err := d.readRange(ctx, etag, next)
			if err == nil {
				d.count.add(Progress{Bytes: next.Length, Transferred: next.Length})
				_, err = partial.WriteAt(content, next.Offset)
			}
			return err
		})
		if err != nil {
			return err
		}
		return d.check(ctx, partial, size, head.fields())
	})
}

func (d download) check(ctx context.Context, partial *os.File, size int64, head values) error {
	const unchecked = " is not checked, because the store shows no checksum that this library knows"
	parts, err := d.checkedParts(ctx, head)
	if err != nil {
		return err
	}
	var span piece
	for _, part := range parts {
		span.Length, _ = strconv.ParseInt(part["content-length"], 10, 64)
		differs, err := contradictsChecksum(partial, span, part)
		if err != nil {
			return err
		}
		if differs {
			return failure("BadDigest", "the bytes do not have the checksum of the object")
		}
		if span.Length > 0 && !hasChecksum(part) {
			d.count.notice(d.address()+unchecked, unchecked)
		}
		span.Offset += span.Length
	}
	if span.Offset != size {
		return failure("InvalidAnswer", "the parts do not cover the object")
	}
	return nil
}

// takeOver gives a new file the owner of the old one, and names what it cannot take over.
func (d download) takeOver(file *os.File) {
	if old, err := os.Lstat(d.target); err == nil && old.Mode()&fs.ModeSymlink != 0 {
		d.count.notice(d.target+": the link is replaced by a file", d.target)
	} else if err == nil && keepOwner(file, old) != nil {
		d.count.notice(d.target+": it gets another owner or group", d.target)
	}
}
