package cairnstore

import (
	"context"
	"fmt"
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

// UploadOptions are the options of Upload.
type UploadOptions struct {
	// ContentType is that of the objects, which are then written even if their content is the same.
	ContentType string
	// Progress is called by one goroutine at a time.
	Progress func(Progress)
}

// DownloadOptions are the options of Download.
type DownloadOptions struct {
	VersionID string
	// Progress is called by one goroutine at a time.
	Progress func(Progress)
}

type counter struct {
	lock   sync.Mutex
	total  Progress
	report func(Progress)
}

func (c *counter) add(more Progress) {
	c.lock.Lock()
	defer c.lock.Unlock()
	c.total = Progress{c.total.Files + more.Files, c.total.Bytes + more.Bytes, c.total.Transferred + more.Transferred}
	if c.report != nil {
		c.report(c.total)
	}
}

type pair struct {
	path   string
	object object
	size   int64
}

func copyAll(pairs []pair, report func(Progress), step func(pair, *counter) error) (Progress, error) {
	count := &counter{report: report}
	one := func(_ int, next pair) error {
		if err := step(next, count); err != nil {
			return fmt.Errorf("s3:/%s: %w", next.object.path(), err)
		}
		count.add(Progress{Files: 1})
		return nil
	}
	var small, large []pair
	for _, next := range pairs {
		if next.size > chunkMax {
			large = append(large, next)
		} else {
			small = append(small, next)
		}
	}
	// A large file keeps all workers busy by itself.
	err := each(small, one)
	for index := 0; err == nil && index < len(large); index++ {
		err = one(index, large[index])
	}
	return count.total, err
}

// Upload uploads a file, or everything in a folder. An address that ends with a slash gets the name of the file.
func (c *Client) Upload(ctx context.Context, from, address string, options UploadOptions) (Progress, error) {
	target, err := c.object(address)
	if err != nil {
		return Progress{}, err
	}
	pairs := []pair{{from, target, 0}}
	info, err := os.Stat(from)
	switch {
	case err != nil:
	case info.IsDir():
		pairs, err = filesBelow(from, target.with(target.folder()))
	case !info.Mode().IsRegular():
		err = failure("InvalidArgument", "%s is neither a file nor a folder", from)
	case target.key == target.folder():
		pairs[0].object.key += filepath.Base(from)
	}
	if err != nil {
		return Progress{}, err
	}
	return copyAll(pairs, options.Progress, func(next pair, count *counter) error {
		return uploadFile(ctx, next, options.ContentType, count)
	})
}

// Download downloads an object, or everything below an address that ends with a slash.
func (c *Client) Download(ctx context.Context, address, to string, options DownloadOptions) (Progress, error) {
	source, err := c.object(address)
	if err != nil {
		return Progress{}, err
	}
	source.version = options.VersionID
	pairs := []pair{{to, source, 0}}
	if source.key == source.folder() {
		pairs, err = objectsBelow(ctx, source, to)
	} else if info, absent := os.Stat(to); strings.HasSuffix(to, "/") || (absent == nil && info.IsDir()) {
		pairs[0].path, err = inside(to, path.Base(source.key))
	}
	if err != nil {
		return Progress{}, err
	}
	return copyAll(pairs, options.Progress, func(next pair, count *counter) error {
		return downloadFile(ctx, next, count)
	})
}

func objectsBelow(ctx context.Context, source object, folder string) (pairs []pair, _ error) {
	if source.version != "" {
		return nil, failure("InvalidArgument", "a version belongs to one object, and not to a prefix")
	}
	all, err := source.below(ctx)
	for _, found := range all {
		if strings.HasSuffix(found.Key, "/") {
			continue
		}
		target, err := inside(folder, strings.TrimPrefix(found.Key, source.key))
		if err != nil {
			return nil, err
		}
		pairs = append(pairs, pair{target, source.with(found.Key), found.Size})
	}
	return pairs, err
}
