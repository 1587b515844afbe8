//go:build !linux

package disk

const keepAccessTime = 0
