package cairnstore

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
)

var partialName = regexp.MustCompile(`^\.cairn-[0-9a-f]{32}\.partial$`)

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

// folderScan collects the files in a folder, and what cannot be read. It follows links.
type folderScan struct {
	pairs []pair
	count *counter
}

func (s *folderScan) visit(path string, target object, entered []string) {
	info, err := os.Stat(path)
	if err == nil && info.IsDir() {
		err = s.enter(path, target, entered)
	} else if err == nil && !partialName.MatchString(filepath.Base(path)) {
		s.pairs = append(s.pairs, pair{name: path, path: path, object: target, size: info.Size()})
	}
	if err != nil {
		s.pairs = append(s.pairs, pair{name: path, err: err})
	}
}

func (s *folderScan) enter(folder string, target object, entered []string) error {
	resolved, err := filepath.Abs(folder)
	if err == nil {
		resolved, err = filepath.EvalSymlinks(resolved)
	}
	if err != nil {
		return err
	}
	resolved = strings.TrimSuffix(filepath.ToSlash(resolved), "/") + "/"
	for _, outer := range entered {
		if strings.HasPrefix(outer, resolved) {
			s.count.notice(folder+" is left out, because it links to a folder that contains it", folder)
			return nil
		}
	}
	entries, err := os.ReadDir(folder)
	if err == nil && len(entries) == 0 {
		s.count.notice(folder+": an empty folder is not stored", folder)
	}
	for _, entry := range entries {
		s.visit(filepath.Join(folder, entry.Name()), target.with(target.folder()+entry.Name()), append(entered, resolved))
	}
	return err
}
