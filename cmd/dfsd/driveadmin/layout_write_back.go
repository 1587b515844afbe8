package driveadmin

import (
	"cmp"
	"strings"

	"dfs/cluster/admin"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// cutWriteBack returns the value of the setting "commit" in the text of a layout, or "". Write-back caching is a rule
// of a directory, and not stored in the layout. So rest has commit=auto in its place.
func cutWriteBack(text string) (commit, rest string) {
	parts := strings.Split(text, ",")
	for i, part := range parts {
		key, value, _ := strings.Cut(part, "=")
		if strings.TrimSpace(key) != "commit" {
			continue
		}
		commit = strings.TrimSpace(value)
		if commit == admin.CommitWriteBack || commit == "write-back" {
			commit = admin.CommitWriteBack
			parts[i] = "commit=" + admin.CommitAuto
		}
	}
	return commit, strings.Join(parts, ",")
}

// writeBackOpFor returns the op that a value of the setting "commit" needs in dir, or nil.
func writeBackOpFor(v *meta.StateView, dir meta.Inode, commit string) (*meta.SetWriteBack, error) {
	switch commit {
	case "":
		return nil, nil
	case admin.CommitClose:
		if concerned, err := v.ConcernsWriteBack(dir); err != nil || !concerned {
			return nil, err
		}
	}
	return &meta.SetWriteBack{Dir: dir.Ino, On: commit == admin.CommitWriteBack}, nil
}

// noteMissingExemption warns if commit=auto has left dir without a rule, as it may below level.Level28.
func noteMissingExemption(l *admin.Layout, v *meta.StateView, dir meta.Ino, commit string) error {
	if commit != admin.CommitAuto || dir == meta.Root {
		return nil
	}
	rule, err := v.OwnWriteBackRule(dir)
	if err == nil && rule == meta.NoWriteBackRule {
		l.Note = strings.TrimPrefix(l.Note+"; to exempt it from write-back caching that is enabled above it later, "+
			"repeat this command once all peers are updated", "; ")
	}
	return err
}

// addWriteBackRule adds commit=writeback to the layout of a directory in which a rule holds.
func (svc *FileAdminService) addWriteBackRule(l *admin.Layout, v *meta.StateView, dir meta.Ino) error {
	root, err := v.WriteBackRoot(dir)
	if root != 0 {
		svc.describeWriteBack(l)
	}
	return err
}

func (svc *FileAdminService) describeWriteBack(l *admin.Layout) {
	l.Commit = admin.CommitWriteBack
	l.Text += ",commit=" + l.Commit
	if svc.Roster.Role() == cluster.User {
		l.Note = strings.TrimPrefix(l.Note+"; only admin peers use write-back caching, and this peer is not one", "; ")
	}
}

// backedUpCommit returns the value for admin.DirSettings.Commit. The top of a backup also gets an inherited rule.
func backedUpCommit(v *meta.StateView, dir meta.Inode, isTop bool) (string, error) {
	rule, err := v.OwnWriteBackRule(dir.Ino)
	root, rootErr := v.WriteBackRoot(dir.Ino)
	err = cmp.Or(err, rootErr)
	switch {
	case err != nil || dir.Layout.CommitClose:
		return "", err
	case root == dir.Ino || (isTop && root != 0):
		return admin.CommitWriteBack, nil
	case rule == meta.WriteBackOff:
		return admin.CommitAuto, nil
	}
	return "", nil
}
