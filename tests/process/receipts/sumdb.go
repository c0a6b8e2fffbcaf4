// Checks a copy of a log and a receipt with the packages of Go's checksum database.
//
//	sumdb KEY FOLDER RECEIPT
package main

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// folder reads tiles. The paths of C2SP lack the height, and call the data tiles entries.
type folder string

func (folder) Height() int                     { return 8 }
func (folder) SaveTiles([]tlog.Tile, [][]byte) {}

func (f folder) ReadTiles(tiles []tlog.Tile) (files [][]byte, err error) {
	for _, tile := range tiles {
		path := strings.NewReplacer("tile/8/data/", "tile/entries/", "tile/8/", "tile/").Replace(tile.Path())
		files = append(files, must(os.ReadFile(filepath.Join(string(f), path))))
	}
	return files, nil
}

func open(checkpoint []byte, key string) tlog.Tree {
	signed := must(note.Open(checkpoint, note.VerifierList(must(note.NewVerifier(key)))))
	lines := strings.Split(signed.Text, "\n")
	return tlog.Tree{N: must(strconv.ParseInt(lines[1], 10, 64)), Hash: must(tlog.ParseHash(lines[2]))}
}

func main() {
	key, files := os.Args[1], folder(os.Args[2])
	tree := open(must(os.ReadFile(filepath.Join(string(files), "checkpoint"))), key)
	hashes := tlog.TileHashReader(tree, files)
	var index int64
	for index < tree.N {
		tile := tlog.Tile{H: 8, L: -1, N: index / 256, W: 256}
		if left := tree.N - index; left < 256 {
			tile.W = int(left)
		}
		for rest := must(files.ReadTiles([]tlog.Tile{tile}))[0]; len(rest) > 0; index++ {
			end := 2 + int(binary.BigEndian.Uint16(rest))
			check(tlog.CheckRecord(must(tlog.ProveRecord(tree.N, index, hashes)), tree.N, tree.Hash, index, tlog.RecordHash(rest[2:end])))
			rest = rest[end:]
		}
	}

	head, checkpoint, _ := strings.Cut(string(must(os.ReadFile(os.Args[3]))), "\n\n")
	lines := strings.Split(head, "\n")
	entry := must(base64.StdEncoding.DecodeString(strings.TrimPrefix(lines[1], "extra ")))
	var proof tlog.RecordProof
	for _, line := range lines[3:] {
		proof = append(proof, must(tlog.ParseHash(line)))
	}
	older := open([]byte(checkpoint), key)
	place := must(strconv.ParseInt(strings.TrimPrefix(lines[2], "index "), 10, 64))
	check(tlog.CheckRecord(proof, older.N, older.Hash, place, tlog.RecordHash(entry)))
	check(tlog.CheckTree(must(tlog.ProveTree(tree.N, older.N, hashes)), tree.N, tree.Hash, older.N, older.Hash))
	fmt.Printf("%d entries\n%s\n", index, entry)
}
