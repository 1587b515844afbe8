package filepage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// RemoveTree deletes a name with all that is below it. It goes on after a failure, and its error then says so.
func RemoveTree(root *os.Root, name string) error {
	if root.Remove(name) == nil { // a refused rmdir tells the mount that the removal of a tree begins
		return nil
	}

	info, statErr := root.Lstat(name)
	err := root.RemoveAll(name)
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok && statErr == nil && info.IsDir() {
		return fmt.Errorf("%w; the folder stays, but everything in it that could be deleted is gone", pathErr.Err)
	}
	return err
}
