//go:build !linux

package disk

import "os"

func allocate(f *os.File, _, size int64) error { return f.Truncate(size) }

func syncData(f *os.File) error { return syncConfirmed(f, f.Sync) }

func syncConfirmed(_ *os.File, sync func() error) error { return sync() }

// dropPageCache does nothing: there is no portable call. Here only the sums of the data reveal that a failed sync lost
// it.
func dropPageCache(*os.File) error { return nil }

func writeParts(f *os.File, off int64, parts [][]byte) error { return writeEach(f, off, parts) }

func adviseWillNeed(*os.File, int64, int64) {}
func startWriteback(*os.File, int64, int64) {}
func adviseDontNeed(*os.File, int64, int64) {}
