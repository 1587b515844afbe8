package datadir

import (
	"golang.org/x/sys/windows"

	"dfs/net/fault"
)

func freeSpace(dir string) (int64, error) {
	p, err := windows.UTF16PtrFromString(dir)
	var free uint64
	if err == nil {
		err = windows.GetDiskFreeSpaceEx(p, &free, nil, nil)
	}
	return int64(free), fault.WrapKind("free space of "+dir, fault.Other, err)
}
