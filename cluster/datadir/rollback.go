package datadir

import "fmt"

// RollbackAdvice tells people that this directory has lost changes, and how they get them from the metadata in keptDir.
func (d *Dir) RollbackAdvice(keptDir string) string {
	return fmt.Sprintf("the data directory was replaced by an older copy, so newer files are missing; to get them: "+
		"dfsd stop, dfsd salvage %s --metadata-from %s --to DIR; then remove that kept folder", d.Path, keptDir)
}
