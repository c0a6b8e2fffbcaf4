package cairnstore

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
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
	if err := file.Close(); err != nil {
		return err
	}
	if err = os.Rename(path, d.target); err != nil {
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
		return each(groups, func(_ int, pieces []piece) (err error) {
			var chunk []byte
			first := pieces[0]
			offset, isCut := offsets[first.Sha256]
			if !isCut {
				offset = first.Offset
			}
			if absent == nil {
				chunk = found(partial, first.Offset, first)
			}
			if chunk == nil {
				chunk = found(d.old, offset, first)
			}
			if chunk == nil {
				if chunk, err = d.fetch(ctx, first); err != nil {
					return err
				}
			}
			return d.place(ctx, partial, listed.Etag, pieces, chunk)
		})
	})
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
