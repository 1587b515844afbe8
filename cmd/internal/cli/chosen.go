package cli

import (
	"context"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
)

// choiceError is the context key of the error from FailChoice.
type choiceError struct{}

// FailChoice records that no peer could be selected for c. Only a command that calls Chosen fails with err.
func FailChoice(c *cobra.Command, err error) {
	c.SetContext(context.WithValue(c.Context(), choiceError{}, err))
}

// Chosen returns the data directory of the peer that the user or dfsctl has selected.
func Chosen(c *cobra.Command) (string, error) {
	if ctx := c.Context(); ctx != nil {
		if err, ok := ctx.Value(choiceError{}).(error); ok {
			return "", err
		}
	}
	return ResolveData(c.Flags(), os.LookupEnv)
}

// Resolved follows symbolic links in the directory of path, but not in its last element.
func Resolved(path string) string {
	dir, err := filepath.EvalSymlinks(filepath.Dir(path))
	if err != nil {
		return path
	}
	return filepath.Join(dir, filepath.Base(path))
}
