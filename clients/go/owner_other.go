//go:build !unix

package cairnstore

import "os"

// keepOwner has nothing to do where a file inherits its permissions from its folder.
func keepOwner(*os.File, os.FileInfo) error { return nil }
