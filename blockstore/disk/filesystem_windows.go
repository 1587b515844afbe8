package disk

import (
	"fmt"

	"golang.org/x/sys/windows"
)

// FileSystemOf returns a name that all directories of one file system share. If dir cannot be examined, the name is
// its own.
func FileSystemOf(dir string) string {
	path, err := windows.UTF16PtrFromString(dir)
	root := make([]uint16, windows.MAX_LONG_PATH)
	if err == nil {
		err = windows.GetVolumePathName(path, &root[0], uint32(len(root)))
	}
	var serial uint32
	if err == nil {
		err = windows.GetVolumeInformation(&root[0], nil, 0, &serial, nil, nil, nil, 0)
	}
	if err != nil {
		return dir
	}
	return fmt.Sprint(serial)
}

// MediumOf identifies the file system of dir. It does not know the hardware.
func MediumOf(dir string) MediumID {
	if volume := FileSystemOf(dir); volume != dir {
		return MediumID{FileSystem: volume}
	}
	return MediumID{}
}
