// Package oserr recognizes errors of the operating system by their POSIX names, on every system.
//
// On Windows, constants such as syscall.ENOSPC are numbers that Go has invented. No call returns them, so a comparison
// with errors.Is compiles and is never true. Code that is built for Windows therefore asks this package:
//
//	if oserr.Is(err, syscall.ENOSPC, syscall.EDQUOT) { ... }
package oserr

import (
	"errors"
	"iter"
	"strings"
	"syscall"
)

// Is reports whether err is one of the named errors, or this system's error of the same meaning.
func Is(err error, names ...syscall.Errno) bool {
	for no := range equivalentErrnos(names) {
		if errors.Is(err, no) {
			return true
		}
	}
	return false
}

// InText is Is for an error that a library has turned into text.
func InText(text string, names ...syscall.Errno) bool {
	for no := range equivalentErrnos(names) {
		if strings.Contains(text, no.Error()) {
			return true
		}
	}
	return false
}

func equivalentErrnos(names []syscall.Errno) iter.Seq[syscall.Errno] {
	return func(yield func(syscall.Errno) bool) {
		for _, name := range names {
			if !yield(name) {
				return
			}
			for _, no := range nativeErrnos[name] {
				if !yield(no) {
					return
				}
			}
		}
	}
}
