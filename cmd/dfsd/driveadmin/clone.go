package driveadmin

import (
	"context"

	"dfs/cluster/admin"
	"dfs/fs/meta"
)

// CloneSource implements admin.WriterHandler.
func (svc *FileAdminService) CloneSource(ctx context.Context, from, to string) (source admin.CloneSource, _ error) {
	answers, err := svc.Writers(ctx, []string{from}) // it also checks the right to read
	if err != nil || answers[0].Written == 0 || answers[0].Lost {
		return source, err
	}

	user := svc.callerOf(ctx)
	var target meta.Inode
	err = svc.withInodeAs(ctx, user, to, func(_ *meta.StateView, n meta.Inode) error {
		target = n
		return nil
	})
	if err != nil {
		return source, err
	}

	err = svc.withInodeAs(ctx, user, from, func(v *meta.StateView, n meta.Inode) error {
		if n.Type != meta.File || n.DataGen != answers[0].Written || !meta.SameLayout(n, target) {
			return nil
		}
		safe, err := svc.checker().IsSafeToClone(ctx, v, n)
		if safe {
			source = admin.CloneSource{Ino: uint64(n.Ino), Written: n.DataGen}
		}
		return err
	})
	return source, err
}
