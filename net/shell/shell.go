// Package shell quotes words for POSIX shells.
package shell

import "strings"

// Quote puts text in single quotes, so that a shell reads it as one literal word.
func Quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
