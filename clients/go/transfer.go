package cairnstore

import (
	"context"
	"fmt"
	"log"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
)

// Progress has the files that are done, the bytes that are in place, and the bytes that have travelled for them.
type Progress struct {
	Files, Bytes, Transferred int64
}

// UploadOptions are the options of Upload. An object with the same content is written only if one of them changes it.
type UploadOptions struct {
	ContentType string
	// Progress is called by one goroutine at a time.
	Progress func(Progress)
	// Notice gets the warnings that otherwise go to the standard logger, such as why an object travels whole.
	Notice func(string)
	// Metadata replaces that of an object with the same content, unless it is nil.
	Metadata     map[string]string
	StorageClass string
	// Encryption is "AES256" or "aws:kms", by default that of the old object.
	Encryption string
	KMSKeyID   string
	Tags       map[string]string
	// Base is the address of an object whose chunks are reused, or of a folder whose objects have the same names.
	Base string
}

// DownloadOptions are the options of Download.
type DownloadOptions struct {
	VersionID string
	// Progress is called by one goroutine at a time.
	Progress func(Progress)
	// Notice gets the warnings that otherwise go to the standard logger, such as why an object travels whole.
	Notice func(string)
}

type counter struct {
	lock    sync.Mutex
	total   Progress
	report  func(Progress)
	warn    func(string)
	noticed map[string]bool
}

func newCounter(report func(Progress), warn func(string)) *counter {
	if warn == nil {
		warn = func(text string) { log.Print("cairnstore: ", text) }
	}
	return &counter{report: report, warn: warn, noticed: map[string]bool{}}
}

// notice tells the user something that is no failure, once for each topic.
func (c *counter) notice(text, topic string) {
	c.lock.Lock()
	defer c.lock.Unlock()
	if !c.noticed[topic] {
		c.noticed[topic] = true
		c.warn(text)
	}
}

func (c *counter) travelsWhole(subject object, reason string) {
	c.notice(subject.address()+" travels whole, because "+reason, reason)
}

// file counts a file if its transfer has succeeded.
func (c *counter) file(err error) error {
	if err == nil {
		c.add(Progress{Files: 1})
	}
	return err
}

func (c *counter) add(more Progress) {
	c.lock.Lock()
	defer c.lock.Unlock()
	c.total = Progress{c.total.Files + more.Files, c.total.Bytes + more.Bytes, c.total.Transferred + more.Transferred}
	if c.report != nil {
		c.report(c.total)
	}
}

func about(subject object, err error) error {
	if err != nil {
		return fmt.Errorf("%s: %w", subject.address(), err)
	}
	return nil
}

// Upload uploads a file, or everything in a folder. An address that ends with a slash gets the name of the file. If
// some files of a folder fail, the error is a *TransferError.
func (c *Client) Upload(ctx context.Context, from, address string, options UploadOptions) (Progress, error) {
	target, err := c.object(address)
	if err != nil {
		return Progress{}, err
	}
	wanted, err := attributesOf(options)
	if err != nil {
		return Progress{}, err
	}
	info, err := os.Stat(from)
	if err != nil {
		return Progress{}, err
	}
	count := newCounter(options.Progress, options.Notice)
	base, err := c.object(options.Base)
	if err != nil && options.Base != "" {
		return Progress{}, err
	}
	step := func(next pair) error {
		reused := base
		if info.IsDir() {
			reused.key = base.folder() + strings.TrimPrefix(next.object.key, target.folder())
		} else if base.key == base.folder() {
			reused.key += path.Base(next.object.key)
		}
		return count.file(uploadFile(ctx, next, reused, wanted, count))
	}
	if info.IsDir() {
		scan := folderScan{count: count}
		scan.visit(from, target, nil)
		err = copyAll(ctx, scan.pairs, step)
		return count.total, err
	}
	if target.key == target.folder() {
		target.key += filepath.Base(from)
	}
	err = step(pair{path: from, object: target})
	return count.total, about(target, err)
}

// Download downloads an object, or everything below an address that ends with a slash. If some of these objects fail,
// the error is a *TransferError.
func (c *Client) Download(ctx context.Context, address, to string, options DownloadOptions) (Progress, error) {
	source, err := c.object(address)
	if err != nil {
		return Progress{}, err
	}
	source.version = options.VersionID
	count := newCounter(options.Progress, options.Notice)
	step := func(next pair) error { return count.file(downloadFile(ctx, next, count)) }
	if source.key == source.folder() {
		pairs, err := objectsBelow(ctx, source, to)
		if err != nil {
			return Progress{}, err
		}
		if len(pairs) == 0 {
			count.notice("there are no files below "+address, address)
		}
		err = copyAll(ctx, pairs, step)
		return count.total, err
	}
	if info, absent := os.Stat(to); strings.HasSuffix(to, "/") || (absent == nil && info.IsDir()) {
		if to, err = inside(to, path.Base(source.key)); err != nil {
			return Progress{}, err
		}
	}
	err = step(pair{path: to, object: source})
	return count.total, about(source, err)
}

func objectsBelow(ctx context.Context, source object, folder string) (pairs []pair, _ error) {
	if source.version != "" {
		return nil, failure("InvalidArgument", "a version belongs to one object, and not to a prefix")
	}
	all, err := source.below(ctx)
	for _, found := range all {
		if found.Size == 0 && strings.HasSuffix(found.Key, "/") {
			continue
		}
		next := pair{object: source.with(found.Key), size: found.Size}
		next.name = next.object.address()
		next.path, next.err = inside(folder, strings.TrimPrefix(found.Key, source.key))
		pairs = append(pairs, next)
	}
	return pairs, err
}
