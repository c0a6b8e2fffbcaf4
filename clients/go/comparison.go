package cairnstore

import (
	"bytes"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/hex"
	"hash"
	"hash/crc32"
	"hash/crc64"
	"io"
	"os"
	"strconv"
	"strings"
)

const (
	partMin = 5 << 20
	// guessesMax limits the lengths of parts that are tried. Each one costs a pass over the file.
	guessesMax = 8
)

var crc32C, crc64NVME = crc32.MakeTable(crc32.Castagnoli), crc64.MakeTable(0x9A6C9329AC4BC9B5)

type verdict int

const (
	unknown verdict = iota
	equal
	different
)

// partsIn returns the number at the end of an ETag, or 0.
func partsIn(etag string) int64 {
	_, suffix, _ := strings.Cut(strings.Trim(etag, `"`), "-")
	count, _ := strconv.ParseUint(suffix, 10, 32)
	return int64(count)
}

func contains[T comparable](items []T, wanted T) bool {
	for _, item := range items {
		if item == wanted {
			return true
		}
	}
	return false
}

// likelyPartLengths returns the lengths of parts that give a number of them, the usual ones first.
func likelyPartLengths(size, count int64) (lengths []int64) {
	if count == 0 {
		return nil
	}
	if count == 1 {
		return []int64{size}
	}
	candidates := []int64{8, 5, 16, 15, 50, 64, 100, 128}
	for more := int64(0); more < guessesMax; more++ {
		candidates = append(candidates, (size+count<<20-1)/(count<<20)+more)
	}
	for _, mib := range candidates {
		length := mib << 20
		if length >= partMin && (size+length-1)/length == count && !contains(lengths, length) && len(lengths) < guessesMax {
			lengths = append(lengths, length)
		}
	}
	return lengths
}

func hasAllChunks(file *os.File, size int64, listed listing) bool {
	isEqual := size == listed.Size
	for _, next := range listed.Chunks {
		isEqual = isEqual && found(file, next.Offset, next) != nil
	}
	return isEqual
}

func sumOf(sum hash.Hash, file *os.File, span piece) ([]byte, error) {
	_, err := io.Copy(sum, io.NewSectionReader(file, span.Offset, span.Length))
	return sum.Sum(nil), err
}

func checksums() map[string]hash.Hash {
	return map[string]hash.Hash{
		"crc32": crc32.NewIEEE(), "crc32c": crc32.New(crc32C), "crc64nvme": crc64.New(crc64NVME),
		"sha1": sha1.New(), "sha256": sha256.New(), "sha512": sha512.New(), "md5": md5.New(),
	}
}

func hasChecksum(headers values) bool {
	for name := range checksums() {
		if headers["x-amz-checksum-"+name] != "" {
			return true
		}
	}
	return false
}

func contradictsChecksum(file *os.File, span piece, headers values) (bool, error) {
	for name, checksum := range checksums() {
		// The checksum of a multipart upload can be composed of those of its parts, and is then skipped.
		expected := decode(headers["x-amz-checksum-"+name])
		if len(expected) == 0 {
			continue
		}
		if sum, err := sumOf(checksum, file, span); err != nil || !bytes.Equal(sum, expected) {
			return true, err
		}
	}
	return false, nil
}

func hasEtag(file *os.File, size int64, etag string) (bool, error) {
	if partsIn(etag) == 0 {
		sum, err := sumOf(md5.New(), file, piece{Length: size})
		return hex.EncodeToString(sum) == etag, err
	}
	for _, step := range likelyPartLengths(size, partsIn(etag)) {
		whole := md5.New()
		for _, part := range spans(size, step) {
			sum, err := sumOf(md5.New(), file, part)
			if err != nil {
				return false, err
			}
			whole.Write(sum)
		}
		if strings.HasPrefix(etag, hex.EncodeToString(whole.Sum(nil))) {
			return true, nil
		}
	}
	return false, nil
}

// compare tells by the headers of an object whether a file is its content. An equal CRC of 32 bits proves nothing: all
// files that end with their own CRC have the same one.
func compare(file *os.File, size int64, headers values) (verdict, error) {
	if headers["content-length"] != strconv.FormatInt(size, 10) {
		return different, nil
	}
	if differs, err := contradictsChecksum(file, piece{Length: size}, headers); differs {
		return different, err
	}
	if headers["x-amz-checksum-crc64nvme"] != "" {
		return equal, nil
	}
	// An ETag that differs does not have to be an MD5. With a KMS key it never is.
	if headers[kmsKeyHeader] != "" {
		return unknown, nil
	}
	if isEqual, err := hasEtag(file, size, strings.Trim(headers["etag"], `"`)); err != nil || !isEqual {
		return unknown, err
	}
	return equal, nil
}
