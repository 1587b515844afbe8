//go:build !linux

package disk

// BootOf returns UnknownBoot: these systems have no reliable id of a boot.
func BootOf(string) Boot { return UnknownBoot }

// PinMount returns the zero Pin.
func PinMount(string) (p Pin, release func()) { return Pin{}, func() {} }
