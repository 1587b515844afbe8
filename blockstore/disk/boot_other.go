//go:build !linux

package disk

// MountIDOf returns the current MountID of the file system that contains dir. These systems have no reliable id of a
// mount, so it is UnknownMount unless dir is on the file system of a trusted MountPin.
func MountIDOf(dir string) MountID { return mountIDByLock(dir, trustedPin.Load()) }

// PinMount marks the mount that contains dir until release is called. It returns the zero MountPin if it cannot write
// there.
func PinMount(dir string) (p MountPin, release func()) { return pinByLock(dir) }

// KernelBootID returns "": these systems have no id of the kernel's start.
func KernelBootID() string { return "" }
