// Makes one transfer for compare.py. Downloads end with a flush on both sides.
package main

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"time"

	"cairn.example/cairnstore"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/feature/s3/manager"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func cpuSeconds() float64 {
	var usage syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
}

func main() {
	side, operation, bucket, key, path := os.Args[1], os.Args[2], os.Args[3], os.Args[4], os.Args[5]
	ctx, url := context.Background(), "s3://"+bucket+"/"+key
	library := must(cairnstore.New(cairnstore.Config{}))
	sdk := s3.New(s3.Options{
		EndpointResolver: s3.EndpointResolverFromURL(os.Getenv("CAIRN_ENDPOINT")),
		Region:           "us-east-1",
		UsePathStyle:     true,
		Credentials:      credentials.NewStaticCredentialsProvider(os.Getenv("CAIRN_ACCESS_KEY"), os.Getenv("CAIRN_SECRET_KEY"), ""),
	})
	start, cpu := time.Now(), cpuSeconds()
	switch side + " " + operation {
	case "cairn upload":
		must(library.Upload(ctx, path, url, cairnstore.UploadOptions{}))
	case "cairn download":
		must(library.Download(ctx, url, path, cairnstore.DownloadOptions{}))
	case "sdk upload":
		must(manager.NewUploader(sdk).Upload(ctx, &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: must(os.Open(path))}))
	case "sdk download":
		file := must(os.Create(path))
		must(manager.NewDownloader(sdk).Download(ctx, file, &s3.GetObjectInput{Bucket: &bucket, Key: &key}))
		must(0, file.Sync())
	}
	fmt.Println(time.Since(start).Seconds(), cpuSeconds()-cpu)
}
