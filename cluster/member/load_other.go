//go:build !linux

package member

func load() float64 { return 0 }
