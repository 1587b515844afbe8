//go:build !linux && !windows

package localrpc

import "path/filepath"

func shorten(dir, name string) (short string, done func(), err error) {
	return filepath.Join(dir, name), func() {}, nil
}
