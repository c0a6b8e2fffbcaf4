// This program makes one call of the Go client.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"
	"time"

	"cairn.example/cairnstore"
)

type order struct {
	Do, Path, URL, Bucket, Type, Version, After, Receipt, Key string
	Witnesses                                                 []string
	Timeout                                                   time.Duration
	AsOf                                                      *time.Time `json:"as_of"`

	AllowIncomplete bool `json:"allow_incomplete"`

	Metadata, Tags map[string]string
	Base           string
	Salt           string
	Encryption     string
	StorageClass   string `json:"storage_class"`
	KMSKeyID       string `json:"kms_key_id"`

	To, Etag, Token string
	IfMatch         string `json:"if_match"`
	IfNoneMatch     string `json:"if_none_match"`
	SourceIfMatch   string `json:"source_if_match"`
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func changes(reader *cairnstore.Changes) any {
	keys := []string{}
	for {
		change, err := reader.Next(context.Background())
		if err == io.EOF {
			return map[string]any{"keys": keys, "position": reader.Position}
		}
		if must(change, err).Key != "" {
			keys = append(keys, change.Key)
		}
	}
}

func find(ctx context.Context, client *cairnstore.Client, url string) any {
	filter := cairnstore.Filter{Name: "*.JPG", IgnoreCase: true, MinSize: 2, Tags: []string{"aä", "a z=1+1"}}
	sizes, folders, found := must(client.Du(ctx, url, filter)), map[string]int64{}, []any{}
	for _, folder := range sizes.Folders {
		folders[folder.Prefix] = folder.Count
	}
	search := client.Find(url, cairnstore.FindOptions{Filter: filter, Order: "size", Descending: true, Limit: 2, Details: true})
	for {
		one, err := search.Next(ctx)
		if err == io.EOF {
			return []any{found, sizes.Bytes, folders}
		}
		found = append(found, []any{must(one, err).Key, one.Metadata})
	}
}

func commit(ctx context.Context, client *cairnstore.Client, o order) (results []any) {
	file := must(os.Open(o.Path))
	options := cairnstore.UploadOptions{ContentType: "a/large"}
	if o.Key == "" {
		o.Key = "large"
	}
	staged := must(client.Stage(ctx, file, must(file.Stat()).Size(), "s3://"+o.Bucket+"/"+o.Key, options))
	staged.IfNoneMatch = "*"
	committed, err := client.Commit(ctx, o.Bucket, []cairnstore.Operation{
		cairnstore.Check{Key: "schema", IfMatch: o.Etag},
		staged,
		cairnstore.Copy{Source: "latest", Key: "previous", SourceIfMatch: o.Etag},
		cairnstore.Put{
			Key: "latest", Content: []byte{255, 0}, ContentType: "a/b",
			Metadata: map[string]string{"m": "1"}, Tags: map[string]string{"t": "2"},
		},
		cairnstore.Rename{Source: "draft", Key: "notes", SourceIfMatch: o.Etag},
		cairnstore.Delete{Key: "lock"},
	}, cairnstore.CommitOptions{})
	must(0, client.Discard(ctx, o.Bucket, staged))
	var refused *cairnstore.OperationError
	if errors.As(err, &refused) {
		return []any{refused.Err.Code, refused.Index, refused.Condition}
	}
	for _, one := range must(committed, err).Results {
		results = append(results, []any{one.Key, one.Size, one.DeleteMarker})
	}
	return results
}

func renames(reader *cairnstore.Changes) (lines []any) {
	for {
		one, err := reader.Next(context.Background())
		if err == io.EOF {
			return lines
		}
		if must(one, err).CommitCount > 0 {
			lines = append(lines, []any{one.RenamedFrom, one.RenamedTo, one.CommitIndex, one.CommitCount})
		}
	}
}

func call(o order) any {
	ctx, client := context.Background(), must(cairnstore.New(cairnstore.Config{Timeout: o.Timeout * time.Second}))
	if o.AsOf != nil {
		client = client.AsOf(*o.AsOf)
	}
	if o.AllowIncomplete {
		client = client.AllowIncomplete()
	}
	var total, seen cairnstore.Progress
	see := func(progress cairnstore.Progress) { seen = progress }
	switch o.Do {
	case "verify":
		return must(cairnstore.Verify(o.Receipt, o.Key, cairnstore.VerifyOptions{File: o.Path, Witnesses: o.Witnesses, Salt: o.Salt})).Key
	case "find":
		return find(ctx, client, o.URL)
	case "commit":
		return commit(ctx, client, o)
	case "put":
		operations := []cairnstore.Operation{cairnstore.Put{Key: o.Key}}
		return must(client.Commit(ctx, o.Bucket, operations, cairnstore.CommitOptions{Token: o.Token})).Results[0].VersionID
	case "rename":
		options := cairnstore.RenameOptions{IfMatch: o.IfMatch, IfNoneMatch: o.IfNoneMatch, SourceIfMatch: o.SourceIfMatch, Token: o.Token}
		return must(client.Rename(ctx, o.URL, o.To, options))
	case "renames":
		return renames(client.Changes(o.Bucket, "", false))
	case "salt":
		return must(client.Salt(ctx, o.URL, ""))
	case "receipt":
		return must(client.Receipt(ctx, o.URL, cairnstore.ReceiptOptions{}))
	case "start":
		return client.Changes(o.Bucket, "now", true).Position
	case "count":
		return must(client.Du(ctx, o.URL, cairnstore.Filter{})).Count
	case "changes":
		return changes(client.Changes(o.Bucket, o.After, false))
	case "delete":
		objects := map[string]any{"objects": map[string]string{"bucket": o.Bucket, "prefix": ""}}
		job := must(client.SubmitJob(ctx, cairnstore.Submission{Kind: "delete", Specification: objects}))
		result := []any{must(client.WaitForJob(ctx, job.Name)).Status}
		for _, listed := range must(client.Jobs(ctx)) {
			if listed.Name == job.Name {
				result = append(result, listed.Objects)
			}
		}
		return result
	case "upload":
		total = must(client.Upload(ctx, o.Path, o.URL, cairnstore.UploadOptions{
			ContentType: o.Type, Metadata: o.Metadata, StorageClass: o.StorageClass,
			Encryption: o.Encryption, KMSKeyID: o.KMSKeyID, Tags: o.Tags, Base: o.Base, Progress: see,
		}))
	case "download":
		total = must(client.Download(ctx, o.URL, o.Path, cairnstore.DownloadOptions{VersionID: o.Version, Progress: see}))
	}
	if seen != total {
		log.Fatal("the last progress is not the total")
	}
	return map[string]int64{"files": total.Files, "bytes": total.Bytes, "transferred": total.Transferred}
}

func main() {
	var given order
	must(0, json.Unmarshal([]byte(os.Args[1]), &given))
	must(0, json.NewEncoder(os.Stdout).Encode(call(given)))
}
