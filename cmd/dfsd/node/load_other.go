//go:build !linux

package node

func load() float64 { return 0 }
