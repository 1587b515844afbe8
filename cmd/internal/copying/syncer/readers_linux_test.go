package syncer

import (
	"io/fs"
	"testing"
)

func TestNewFolderModeAdmitsNoExtraReaders(t *testing.T) {
	const family, club = 54321, 54322
	for _, c := range []struct {
		home, want fs.FileMode
		gid        uint32
		acl        bool
	}{
		{0o755, 0o755, club, false}, {0o711, 0o755, club, false}, {0o700, 0o700, family, false},
		{0o750, 0o750, family, false}, {0o750, 0o700, club, false}, {0o750, 0o700, family, true},
	} {
		if got := (AllowedReaders{}).RestrictedBy(c.home, family, c.acl).NarrowMode(0o755, c.gid); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
