//go:build !windows

package badger

// syncTable is nil, because badger syncs its tables itself.
var syncTable func(name string) error
