package driveadmin

import (
	"context"

	"dfs/cluster/admin"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// ApplyLayouts implements admin.ConversionHandler.
func (svc *FileAdminService) ApplyLayouts(ctx context.Context, path string) (admin.Conversion, error) {
	if role := svc.Roster.Role(); role != cluster.Admin {
		return admin.Conversion{}, fault.New("convert", fault.Permission, "this peer has the role %s", role)
	}
	if svc.FS != nil { // a paused writer has open files, and a conversion sees only their committed bytes
		_ = svc.FS.LogAll(ctx) // a flush that fails may need the room that the conversion makes
	}
	top, err := svc.lookupDir(ctx, path)
	if err != nil {
		return admin.Conversion{}, err
	}
	files := []meta.Ino{} // nil would convert the whole drive
	_, err = svc.walkFiles(ctx, top, func(file meta.Inode) {
		if file.Layout.IsStriped() {
			files = append(files, file.Ino)
		}
	})
	if err != nil {
		return admin.Conversion{}, err
	}
	return conversionOf(svc.Rewrites.RequestConversion(path, files))
}
