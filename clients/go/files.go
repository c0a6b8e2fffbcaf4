package cairnstore

import (
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

func readAt(file *os.File, offset, length int64) ([]byte, error) {
	content := make([]byte, length)
	_, err := file.ReadAt(content, offset)
	return content, err
}

// partialPath returns where a download collects its bytes. All downloads that share this file write the same bytes.
func partialPath(target, etag string) string {
	return filepath.Join(filepath.Dir(target), ".cairn-"+digest([]byte(filepath.Base(target) + "/" + etag))[:32]+".partial")
}

// inside returns the path for the rest of a key, which must not lead out of the folder.
func inside(folder, name string) (string, error) {
	if name == "." || !fs.ValidPath(name) || (runtime.GOOS == "windows" && strings.ContainsAny(name, `\:`)) {
		return "", failure("InvalidArgument", "%q: this key cannot be a path inside of the folder", name)
	}
	return filepath.Join(folder, filepath.FromSlash(name)), nil
}

// filesBelow follows links to files, and no links to folders.
func filesBelow(folder string, prefix object) (pairs []pair, _ error) {
	entries, err := os.ReadDir(folder)
	for _, entry := range entries {
		path, target := filepath.Join(folder, entry.Name()), prefix.with(prefix.key+entry.Name())
		isPartial, _ := filepath.Match(".cairn-*.partial", entry.Name())
		if entry.IsDir() {
			more, err := filesBelow(path, target.with(target.folder()))
			if err != nil {
				return nil, err
			}
			pairs = append(pairs, more...)
		} else if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() && !isPartial {
			pairs = append(pairs, pair{path, target, info.Size()})
		}
	}
	return pairs, err
}
