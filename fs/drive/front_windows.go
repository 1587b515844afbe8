package drive

import (
	"context"

	"dfs/fs/mount/winfsp"
)

// Appear does nothing: WinFsp makes a drive appear when it can be answered.
func (d *Mount) Appear(context.Context) error { return nil }

// answer makes the drive appear.
func (d *Mount) answer(ctx context.Context) (front, error) {
	s, err := winfsp.Mount(ctx, d.Config.Mount, d.FS, winfsp.Options{Source: d.Config.Data, Label: d.ID.Name,
		Log: d.Log})
	if err != nil {
		return nil, err
	}
	return s, nil
}
