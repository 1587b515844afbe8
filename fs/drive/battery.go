package drive

import (
	"io/fs"
	"path"
	"slices"
	"strings"
)

// powerSupplies is where Linux lists the batteries and mains adapters.
const powerSupplies = "/sys/class/power_supply"

// hasBattery reports whether a battery can power this machine. The battery of a mouse or a UPS does not count.
func hasBattery(supplies fs.FS) bool {
	entries, _ := fs.ReadDir(supplies, ".") // many servers lack the directory
	return slices.ContainsFunc(entries, func(supply fs.DirEntry) bool {
		property := func(name string) string {
			text, _ := fs.ReadFile(supplies, path.Join(supply.Name(), name)) // most properties are optional
			return strings.TrimSpace(string(text))
		}
		return property("type") == "Battery" && property("scope") != "Device" && property("present") != "0"
	})
}
