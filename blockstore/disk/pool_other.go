//go:build unix && !linux

package disk

// poolOf returns "": subvolumes and datasets are recognised only on Linux.
func poolOf(string) string { return "" }
