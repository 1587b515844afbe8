// Package folder gives package synced the real folders of a Linux machine: a local one, and one on the mounted drive.
// It needs Linux 5.6, for openat2(2), and no privileges.
package folder
