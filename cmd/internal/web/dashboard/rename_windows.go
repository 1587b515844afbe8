package dashboard

import (
	"os"
	"path"
	"path/filepath"
	"syscall"
)

// renameNoReplace renames a file, and returns fs.ErrExist if the new name is taken.
func renameNoReplace(root *os.Root, from, to string) error {
	var full [2]*uint16
	for i, name := range []string{from, to} {
		local, err := filepath.Localize(name) // refuses backslashes, colons and devices
		if err == nil {
			_, err = root.Stat(path.Dir(name)) // refuses links that lead out
		}
		if err == nil {
			full[i], err = syscall.UTF16PtrFromString(filepath.Join(root.Name(), local))
		}
		if err != nil {
			return err
		}
	}
	return syscall.MoveFile(full[0], full[1])
}
