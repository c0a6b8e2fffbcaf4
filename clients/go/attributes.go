package cairnstore

import (
	"crypto/md5"
	"encoding/base64"
	"io"
	"regexp"
	"sort"
	"strings"
)

const (
	encryptionHeader = "x-amz-server-side-encryption"
	kmsKeyHeader     = encryptionHeader + "-aws-kms-key-id"
	classHeader      = "x-amz-storage-class"
	taggingHeader    = "x-amz-tagging"
	metadataPrefix   = "x-amz-meta-"
	// hashHeader has the MD5 of the content in base64. rclone reads it if the ETag is not an MD5.
	hashHeader = metadataPrefix + "md5chksum"
	// timeHeader has the time of the file, in seconds since 1970. rclone has the same name and format.
	timeHeader  = metadataPrefix + "mtime"
	metadataMax = 2048
)

var (
	keptHeader  = regexp.MustCompile(`^(cache-control|content-(disposition|encoding|language|type)|expires|x-amz-(storage-class|website-.*|object-lock-legal-hold))$`)
	headerName  = regexp.MustCompile("^[\\w!#$%&'*+.^`|~-]+$")
	headerValue = regexp.MustCompile(`^[ -~]*$`)
)

// attributes are what the caller wants an object to have besides its content. In their methods, old are the headers of
// a stored object.
type attributes struct {
	headers values
	// metadata is also among the headers. It is nil if the caller has not named any.
	metadata values
	tags     values
}

// taggingOf returns the header for tags, which is equal for equal tags.
func taggingOf(tags values) string {
	pairs := map[string][]string{}
	for key, value := range tags {
		pairs[key] = []string{value}
	}
	return canonicalQuery(nil, pairs)
}

func attributesOf(options UploadOptions) (attributes, error) {
	wanted := attributes{headers: values{}, tags: options.Tags}
	if options.KMSKeyID != "" && options.Encryption == "" {
		options.Encryption = "aws:kms"
	}
	if options.KMSKeyID != "" && !strings.HasPrefix(options.Encryption, "aws:kms") {
		return wanted, failure("InvalidArgument", "a KMS key needs the encryption aws:kms")
	}
	given := values{
		"content-type":   options.ContentType,
		classHeader:      options.StorageClass,
		encryptionHeader: options.Encryption,
		kmsKeyHeader:     options.KMSKeyID,
		taggingHeader:    taggingOf(options.Tags),
	}
	for name, value := range given {
		if value != "" {
			wanted.headers[name] = value
		}
	}
	if options.Metadata != nil {
		wanted.metadata = values{}
	}
	for name, value := range options.Metadata {
		name = strings.ToLower(name)
		// A given hash can have been copied from an object with another content.
		if metadataPrefix+name == hashHeader {
			continue
		}
		wanted.metadata[name] = strings.TrimSpace(value)
		wanted.headers[metadataPrefix+name] = wanted.metadata[name]
	}
	for name, value := range wanted.headers {
		if !headerName.MatchString(name) || !headerValue.MatchString(value) {
			return wanted, failure("InvalidArgument", "%q: its name or its value does not fit into a header", name)
		}
	}
	return wanted, nil
}

func (a attributes) isEmpty() bool { return len(a.headers) == 0 && a.metadata == nil }

func (a attributes) areThoseOf(old values) bool {
	for name, value := range a.headers {
		stored, exists := old[name]
		isDefault := name == classHeader && !exists && value == "STANDARD"
		// The store names a key by its ARN.
		isSameKey := name == kmsKeyHeader && strings.HasSuffix(stored, ":key/"+value)
		if (!exists || stored != value) && !isDefault && !isSameKey {
			return false
		}
	}
	for name := range old {
		_, isWanted := a.headers[name]
		if a.metadata != nil && strings.HasPrefix(name, metadataPrefix) && !isWanted && name != hashHeader && name != timeHeader {
			return false
		}
	}
	return true
}

// forNewContent returns the headers of an upload, which keeps the encryption unless another one is asked for.
func (a attributes) forNewContent(old values) values {
	headers := values{}
	keeps := a.headers[encryptionHeader] == "" || a.headers[encryptionHeader] == old[encryptionHeader]
	for name, value := range old {
		if keeps && strings.HasPrefix(name, encryptionHeader) {
			headers[name] = value
		}
	}
	for name, value := range a.headers {
		headers[name] = value
	}
	return headers
}

// forSameContent returns the headers of a copy, which changes only what is asked for.
func (a attributes) forSameContent(old values) values {
	headers := a.forNewContent(old)
	for name, value := range old {
		isKept := keptHeader.MatchString(name) || name == hashHeader || (a.metadata == nil && strings.HasPrefix(name, metadataPrefix))
		if isKept && headers[name] == "" {
			headers[name] = value
		}
	}
	headers["x-amz-metadata-directive"] = "REPLACE"
	if len(a.tags) > 0 {
		headers["x-amz-tagging-directive"] = "REPLACE"
	}
	dropBeyondLimit(headers, hashHeader)
	addTime(headers, old[timeHeader])
	return headers
}

func metadataIn(headers values) values {
	metadata := values{}
	for name, value := range headers {
		if strings.HasPrefix(name, metadataPrefix) {
			metadata[name[len(metadataPrefix):]] = value
		}
	}
	return metadata
}

// addHash adds the hash of a content if it fits. Metadata is not encrypted, so an encrypted object gets none.
func addHash(headers values, content io.ReaderAt, size int64) error {
	if headers[encryptionHeader] != "" {
		return nil
	}
	sum := md5.New()
	if _, err := io.Copy(sum, io.NewSectionReader(content, 0, size)); err != nil {
		return err
	}
	headers[hashHeader] = base64.StdEncoding.EncodeToString(sum.Sum(nil))
	dropBeyondLimit(headers, hashHeader)
	return nil
}

// addTime adds the time of a file, unless the metadata has one or would get too long.
func addTime(headers values, time string) {
	if _, exists := headers[timeHeader]; !exists && time != "" {
		headers[timeHeader] = time
		dropBeyondLimit(headers, timeHeader)
	}
}

func dropBeyondLimit(headers values, optional string) {
	length := 0
	for name, value := range metadataIn(headers) {
		length += len(name) + len(value)
	}
	if length > metadataMax {
		delete(headers, optional)
	}
}

// lost returns what a content with these headers does not inherit, although no option asks for that.
func (a attributes) lost(old, headers values) (names []string) {
	given := a.forNewContent(old)
	for name := range a.forSameContent(old) {
		isPlain := name == timeHeader || name == hashHeader || strings.HasSuffix(old[name], "/octet-stream")
		if old[name] != "" && given[name] == "" && headers[name] != old[name] && !isPlain {
			names = append(names, name)
		}
	}
	sort.Strings(names)
	if old["x-amz-tagging-count"] != "" && len(a.tags) == 0 {
		names = append(names, "tags")
	}
	return names
}
