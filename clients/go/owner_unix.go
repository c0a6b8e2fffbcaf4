//go:build unix

package cairnstore

import (
	"os"
	"syscall"
)

// keepOwner gives a file the owner and the group of an old one.
func keepOwner(file *os.File, old os.FileInfo) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	wanted := old.Sys().(*syscall.Stat_t)
	if own := info.Sys().(*syscall.Stat_t); own.Uid == wanted.Uid && own.Gid == wanted.Gid {
		return nil
	}
	return file.Chown(int(wanted.Uid), int(wanted.Gid))
}
