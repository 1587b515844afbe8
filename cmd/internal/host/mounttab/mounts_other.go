//go:build !linux

package mounttab

import "dfs/net/fault"

// Mounts lists our mounts on this machine. Only Linux has a table to read.
func Mounts() ([]Mount, error) { return nil, nil }

// Detach takes a mount out of the tree at once.
func Detach(point string) error {
	return fault.New("unmount "+point, fault.Unsupported, "mounts end with their daemon on this system")
}

// IsDead returns false: on these systems dfs knows no mounts that outlive their daemon.
func IsDead(string) bool { return false }

func boundPath(m Mount) (string, error) { return m.Root, nil }
