package admin

import "testing"

// The texts are those of the releases, whose events stay in the log.
func TestSeverityOf(t *testing.T) {
	for _, e := range [][3]string{
		{"disk", "disk /mnt/b was added", SeverityInfo},
		{"disk", "disk /mnt/b is in use again", SeverityInfo},
		{"disk", "the problem of this peer is solved", SeverityInfo},
		{"disk", "it is full and takes no more data", SeverityWarning},
		{"disk", "disk /mnt/b has failed: input/output error", SeverityError},
		{"disk", "disk /mnt/b is missing: its directory was removed", SeverityError},
		{"backup failed", "", SeverityError},
		{"peer stopped", "", SeverityInfo},
		{"of a later version", "", SeverityWarning},
	} {
		if got := SeverityOf(e[0], e[1]); got != e[2] {
			t.Errorf("%q: %s", e, got)
		}
	}
}
