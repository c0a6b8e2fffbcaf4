package cairnstore

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"testing"
	"testing/iotest"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestTheChunksAreThoseOfThePublishedVectors(t *testing.T) {
	var vectors []struct {
		Name    string
		Lengths []int
		Content []struct {
			Seed           string
			Blocks, Length int
		}
	}
	must(0, json.Unmarshal(must(os.ReadFile("../../docs/internals/formats/cutting-vectors.json")), &vectors))
	if len(vectors) < 8 {
		t.Fatal("vectors are missing")
	}
	for _, vector := range vectors {
		var content, block []byte
		for _, part := range vector.Content {
			block = nil
			for number := 0; number < part.Blocks; number++ {
				block = append(block, hashOf([]byte(fmt.Sprint(part.Seed, number)))...)
			}
			content = append(content, bytes.Repeat(block, part.Length/len(block)+1)[:part.Length]...)
		}
		var lengths []int
		for chunks := Chunks(iotest.HalfReader(bytes.NewReader(content))); chunks.Scan(); {
			lengths = append(lengths, len(chunks.Bytes()))
		}
		if fmt.Sprint(lengths) != fmt.Sprint(vector.Lengths) {
			t.Errorf("%s: %v", vector.Name, lengths)
		}
	}
}
