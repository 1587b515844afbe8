//go:build !linux

package disk

// BootOf returns the current Boot of the file system that contains dir. These systems have no reliable id of a mount,
// so it is UnknownBoot unless dir is on the file system of a trusted MountPin.
func BootOf(dir string) MountID { return bootByLock(dir, trusted.Load()) }

// PinMount marks the mount that contains dir until release is called. It returns the zero MountPin if it cannot write
// there.
func PinMount(dir string) (p MountPin, release func()) { return pinByLock(dir) }

// KernelRun returns "": these systems have no id of the kernel's start.
func KernelRun() string { return "" }
