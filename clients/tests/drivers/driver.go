// This program makes one call of the Go client.
package main

import (
	"context"
	"encoding/json"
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

	Metadata     map[string]string
	Salt         string
	Encryption   string
	StorageClass string `json:"storage_class"`
	KMSKeyID     string `json:"kms_key_id"`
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

func call(o order) any {
	ctx, client := context.Background(), must(cairnstore.New(cairnstore.Config{Timeout: o.Timeout * time.Second}))
	if o.AsOf != nil {
		client = client.AsOf(*o.AsOf)
	}
	var total, seen cairnstore.Progress
	see := func(progress cairnstore.Progress) { seen = progress }
	switch o.Do {
	case "verify":
		return must(cairnstore.Verify(o.Receipt, o.Key, cairnstore.VerifyOptions{File: o.Path, Witnesses: o.Witnesses, Salt: o.Salt})).Key
	case "find":
		return find(ctx, client, o.URL)
	case "salt":
		return must(client.Salt(ctx, o.URL, ""))
	case "receipt":
		return must(client.Receipt(ctx, o.URL, cairnstore.ReceiptOptions{}))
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
			Encryption: o.Encryption, KMSKeyID: o.KMSKeyID, Progress: see,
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
