//go:build !windows

package winfsp

import "unicode"

// upper returns the capital of r.
func upper(r rune) rune { return unicode.ToUpper(r) }
