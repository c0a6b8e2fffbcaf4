package cairnstore

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"os"
	"regexp"
	"strconv"
	"strings"
)

var (
	runPattern  = regexp.MustCompile(`(\d{1,5})x(\d{0,15})([bcs])`)
	listPattern = regexp.MustCompile("^list:" + runPattern.String() + "(," + runPattern.String() + "){0,63}$")
)

// pieceRun stands for consecutive pieces of one kind and one length.
type pieceRun struct {
	count  int
	length int64
	// isPartOfRule says that the entry names no length.
	isPartOfRule bool
	kind         byte
}

// digestKind says how the digest of an entry is computed. It has no runs if the entry does not say.
type digestKind struct {
	runs              []pieceRun
	isList, hasChunks bool
	salt              []byte
}

// kindOf reads the kind of an entry. The salt must be given exactly if its digest has one.
func kindOf(entry Change, salt string) (kind digestKind, err error) {
	text := entry.DigestKind
	kind.isList = listPattern.MatchString(text)
	if contains([]string{"bytes", "chunks", "salted"}, text) {
		kind.runs = []pieceRun{{count: 1, length: entry.Size, kind: text[0]}}
	} else if text != "" && !kind.isList {
		return kind, invalid("no file can be compared with a digest of the kind %q", text)
	}
	for _, found := range runPattern.FindAllStringSubmatch(text, -1) {
		count, _ := strconv.Atoi(found[1])
		length, _ := strconv.ParseInt(found[2], 10, 64)
		kind.runs = append(kind.runs, pieceRun{count: count, length: length, isPartOfRule: found[2] == "", kind: found[3][0]})
	}
	isSalted := false
	for _, run := range kind.runs {
		isSalted = isSalted || run.kind == 's'
		kind.hasChunks = kind.hasChunks || run.kind == 'c'
	}
	if salt != "" && !isSalted {
		return kind, failure("InvalidArgument", "the digest of this entry has no salt")
	}
	kind.salt, err = hex.DecodeString(strings.TrimSpace(salt))
	if isSalted && (err != nil || len(kind.salt) != sha256.Size) {
		return kind, failure("InvalidArgument", "the digest of an encrypted object needs its salt of 64 hexadecimal digits")
	}
	return kind, nil
}

// filePass is one attempt to compute a digest. It gives nil if the file does not have the pieces of the kind.
type filePass struct {
	digestKind
	file         *os.File
	size, offset int64
	isByRule     bool
}

func (p *filePass) next(run pieceRun) ([]byte, error) {
	span := piece{Offset: p.offset, Length: run.length}
	if left := p.size - p.offset; run.isPartOfRule || left < run.length {
		span.Length = left
	}
	if run.kind != 'c' {
		p.offset += span.Length
		sum, err := sumOf(sha256.New(), p.file, span)
		if run.kind == 's' {
			salted := hmac.New(sha256.New, p.salt)
			salted.Write(sum)
			sum = salted.Sum(nil)
		}
		return sum, err
	}
	section := io.NewSectionReader(p.file, span.Offset, span.Length)
	chunks := Chunks(section)
	if !p.isByRule {
		chunks = blocks(section, storeChunk)
	}
	var hashes [][]byte
	for (!run.isPartOfRule || len(hashes) < partChunks) && chunks.Scan() {
		hashes = append(hashes, hashOf(chunks.Bytes()))
		p.offset += int64(len(chunks.Bytes()))
	}
	if len(hashes) < 2 {
		return nil, chunks.Err()
	}
	return hashOf(hashes...), chunks.Err()
}

func (p *filePass) digest() ([]byte, error) {
	var digests [][]byte
	for _, run := range p.runs {
		for done := 0; done < run.count; done++ {
			next, err := p.next(run)
			if next == nil || err != nil {
				return nil, err
			}
			digests = append(digests, next)
		}
	}
	if p.offset != p.size {
		return nil, nil
	}
	if p.isList {
		return hashOf(digests...), nil
	}
	return bytes.Join(digests, nil), nil
}

// fits tries the chunks of the store, and those of the cutting rule.
func (k digestKind) fits(file *os.File, entry Change) (bool, error) {
	for _, isByRule := range []bool{false, true} {
		pass := filePass{digestKind: k, file: file, size: entry.Size, isByRule: isByRule}
		found, err := pass.digest()
		if isSame := hex.EncodeToString(found) == entry.Digest; isSame || err != nil || !k.hasChunks {
			return isSame, err
		}
	}
	return false, nil
}
