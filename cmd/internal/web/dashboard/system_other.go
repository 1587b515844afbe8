//go:build !linux

package dashboard

import "os"

// copyOwner does nothing: here a new file belongs to the user who made it.
func copyOwner(*os.File, os.FileInfo) {}
