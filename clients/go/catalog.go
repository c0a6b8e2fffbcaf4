package cairnstore

import (
	"context"
	"io"
	"strconv"
	"time"
)

const catalogPageMax = 1000

// Filter selects objects. All conditions that are set must hold.
type Filter struct {
	// Name is a pattern for the whole key, with * and ?.
	Name       string
	IgnoreCase bool
	MinSize    int64
	// MaxSize is a pointer, because 0 finds empty objects.
	MaxSize       *int64
	After, Before time.Time
	// Tags and Metadata have the form NAME or NAME=VALUE.
	Tags, Metadata []string

	StorageClass, ContentType, Etag, SHA256 string
	// Versions includes older versions and delete markers.
	Versions bool
}

// FindOptions are the options of Find.
type FindOptions struct {
	Filter
	// Order is "key", "time" or "size".
	Order      string
	Descending bool
	// Limit is the most objects to return, or 0 for all.
	Limit int
	// Details adds the content type, the metadata, the tags and the SHA-256.
	Details bool
}

// FoundObject is an object, a version or a delete marker.
type FoundObject struct {
	Bucket, Key, Etag, SHA256 string
	Size                      int64
	Modified                  time.Time
	Metadata, Tags            map[string]string
	Latest                    bool

	StorageClass string `json:"storage_class"`
	ContentType  string `json:"content_type"`
	VersionID    string `json:"version_id"`
	DeleteMarker bool   `json:"delete_marker"`
}

// FolderSize is the sum of the objects with a prefix.
type FolderSize struct {
	Bucket, Prefix string
	Count, Bytes   int64
}

// Sizes has the sum of all matches, and those of their folders or buckets.
type Sizes struct {
	Count, Bytes int64
	Folders      []FolderSize
}

type catalogPage struct {
	Entries []FoundObject
	Folders []FolderSize
	Count   int64 `json:"total_count"`
	Bytes   int64 `json:"total_bytes"`
	Token   string
}

// Search reads the objects that Find has asked for.
type Search struct {
	client          *Client
	request         call
	ahead           []FoundObject
	limit, returned int
	// end is io.EOF after the last page, or why the search cannot begin.
	end error
}

func (c *Client) search(url string, filter Filter) *Search {
	query := values{
		"name": filter.Name, "ignore_case": strconv.FormatBool(filter.IgnoreCase),
		"class": filter.StorageClass, "content_type": filter.ContentType, "etag": filter.Etag, "sha256": filter.SHA256,
		"versions": strconv.FormatBool(filter.Versions), "as_of": c.asOf,
	}
	if filter.MinSize != 0 {
		query["min_size"] = strconv.FormatInt(filter.MinSize, 10)
	}
	if filter.MaxSize != nil {
		query["max_size"] = strconv.FormatInt(*filter.MaxSize, 10)
	}
	for name, when := range map[string]time.Time{"after": filter.After, "before": filter.Before} {
		if !when.IsZero() {
			query[name] = when.UTC().Format(time.RFC3339Nano)
		}
	}
	if url != "" {
		place, err := c.object(url)
		if err != nil {
			return &Search{request: call{query: query}, end: err}
		}
		query["bucket"], query["prefix"] = place.bucket, place.key
	}
	lists := map[string][]string{"tag": filter.Tags, "meta": filter.Metadata}
	return &Search{client: c, request: call{method: "GET", path: "/v1/catalog", query: query, lists: lists}}
}

func (s *Search) nextPage(ctx context.Context) (page catalogPage, err error) {
	if s.end != nil {
		return page, s.end
	}
	if _, err := s.client.exchange(ctx, s.request, nil, &page); err != nil {
		return page, err
	}
	if page.Entries == nil {
		return page, failure("InvalidAnswer", "the answer is no page of the catalog")
	}
	s.request.query["token"] = page.Token
	if page.Token == "" {
		s.end = io.EOF
	}
	return page, nil
}

// Find searches the objects with a prefix such as s3://bucket/2026/, or all buckets if the address is empty.
func (c *Client) Find(url string, options FindOptions) *Search {
	search := c.search(url, options.Filter)
	search.limit = options.Limit
	query := search.request.query
	query["order"] = options.Order
	query["descending"] = strconv.FormatBool(options.Descending)
	query["details"] = strconv.FormatBool(options.Details)
	if options.Limit != 0 && options.Limit < catalogPageMax {
		query["limit"] = strconv.Itoa(options.Limit)
	}
	return search
}

// Next returns the next object, and io.EOF after the last one.
func (s *Search) Next(ctx context.Context) (FoundObject, error) {
	if s.limit != 0 && s.returned == s.limit {
		return FoundObject{}, io.EOF
	}
	for len(s.ahead) == 0 {
		page, err := s.nextPage(ctx)
		if err != nil {
			return FoundObject{}, err
		}
		s.ahead = page.Entries
	}
	next := s.ahead[0]
	s.ahead = s.ahead[1:]
	s.returned++
	return next, nil
}

// Du adds up what Find finds, also for each folder or bucket.
func (c *Client) Du(ctx context.Context, url string, filter Filter) (sizes Sizes, err error) {
	search := c.search(url, filter)
	search.request.query["group"] = "/"
	for search.end != io.EOF {
		page, err := search.nextPage(ctx)
		if err != nil {
			return Sizes{}, err
		}
		sizes = Sizes{Count: page.Count, Bytes: page.Bytes, Folders: append(sizes.Folders, page.Folders...)}
	}
	return sizes, nil
}
