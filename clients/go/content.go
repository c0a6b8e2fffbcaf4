package cairnstore

import (
	"crypto/sha256"
	"encoding/hex"
	"io"
	"os"
	"strings"
)

// storeChunk is the length of the chunks into which the store cuts what arrives through S3.
const storeChunk = 16 << 20

func joined(hashes [][]byte) []byte {
	if len(hashes) == 1 {
		return hashes[0]
	}
	return hashOf(hashes...)
}

// content computes the digests that a file has after each kind of upload. It keeps the first error.
type content struct {
	file *os.File
	err  error
}

func (c *content) byRule() []byte {
	var hashes, parts [][]byte
	chunks := Chunks(c.file)
	for chunks.Scan() {
		hashes = append(hashes, hashOf(chunks.Bytes()))
	}
	if c.err = chunks.Err(); len(hashes) <= objectChunksMax {
		return joined(hashes)
	}
	for _, part := range batches(hashes, partChunks) {
		parts = append(parts, joined(part))
	}
	return joined(parts)
}

func (c *content) inSteps(part piece, step int64) []byte {
	var hashes [][]byte
	for _, chunk := range spans(part.Length, step) {
		hash := sha256.New()
		if _, err := io.Copy(hash, io.NewSectionReader(c.file, part.Offset+chunk.Offset, chunk.Length)); c.err == nil {
			c.err = err
		}
		hashes = append(hashes, hash.Sum(nil))
	}
	return joined(hashes)
}

func (c *content) inParts(size, step int64) []byte {
	if size == 0 {
		// An empty upload has one empty part.
		return hashOf(hashOf())
	}
	var hashes [][]byte
	for _, part := range spans(size, step) {
		hashes = append(hashes, c.inSteps(part, storeChunk))
	}
	return hashOf(hashes...)
}

func checkContent(path string, entry Change, partSize int64, salt string) error {
	if strings.HasPrefix(entry.Event, "ObjectRemoved:") || strings.HasPrefix(entry.Event, "LifecycleExpiration:") {
		return invalid("it proves a deletion, and not that a content is stored")
	}
	if entry.Digest == "" {
		return invalid("its entry has no digest of a content")
	}
	kind, err := kindOf(entry, salt)
	if err != nil {
		return err
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	steps := likelyPartLengths(entry.Size, partsIn(entry.Etag))
	if partSize > 0 {
		steps = []int64{partSize}
	} else if len(steps) == 0 {
		steps = []int64{partLengthFor(entry.Size)}
	}
	own, whole := &content{file: file}, piece{Length: entry.Size}
	is := func(found []byte) bool { return own.err == nil && hex.EncodeToString(found) == entry.Digest }
	info, err := file.Stat()
	if err != nil {
		return err
	}
	count := partsIn(entry.Etag)
	if entry.DigestKind != "" && info.Size() == entry.Size {
		if isSame, err := kind.fits(file, entry); isSame || err != nil {
			return err
		}
	} else if count > 1 && entry.Size == count*sha256.Size {
		// The digest is the SHA-256 of the hashes of the chunks, which would pass for a content of this size.
		if info.Size() == entry.Size && is(own.inSteps(whole, sha256.Size)) {
			return nil
		}
	} else if info.Size() == entry.Size {
		isSame := is(own.byRule()) || is(own.inSteps(whole, storeChunk))
		for _, step := range steps {
			isSame = isSame || is(own.inParts(entry.Size, step))
		}
		if isSame || is(own.inSteps(whole, entry.Size)) {
			return nil
		}
	}
	if own.err != nil {
		return own.err
	}
	return invalid("%s does not have the content of its entry", path)
}
