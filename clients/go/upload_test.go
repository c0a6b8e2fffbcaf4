package cairnstore

import (
	"bytes"
	"context"
	"math/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAFileWithTooManyChunksForOneRequestIsUploadedInParts(t *testing.T) {
	bucket := os.Getenv("CAIRN_TEST_BUCKET")
	if bucket == "" {
		t.Skip("it needs a server and CAIRN_TEST_BUCKET")
	}
	objectChunksMax, partChunks = 20, 20
	defer func() { objectChunksMax, partChunks = 10_000, 1_000 }()
	ctx, client, content := context.Background(), must(New(Config{})), make([]byte, 20<<20)
	must(rand.New(rand.NewSource(1)).Read(content))
	from, to, address := filepath.Join(t.TempDir(), "a"), filepath.Join(t.TempDir(), "b"), "s3://"+bucket+"/parts"
	must(0, os.WriteFile(from, content, 0o666))
	must(client.Upload(ctx, from, address, UploadOptions{}))
	if etag := must(must(client.object(address)).list(ctx)).Etag; !strings.HasSuffix(etag, "-2") {
		t.Errorf("%s is not the ETag of two parts", etag)
	}
	must(client.Download(ctx, address, to, DownloadOptions{}))
	if !bytes.Equal(must(os.ReadFile(to)), content) {
		t.Error("the download differs")
	}
}
