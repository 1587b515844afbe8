package history

import (
	"context"
	"errors"
	"slices"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/net/fault"
)

const (
	listBytesMax  = 4 << 20 // of the paths in one list, so that it fits into an answer
	trashPartSize = 1000    // entries
)

// ListTrash implements admin.TrashHandler.
func (svc *RestoreService) ListTrash(ctx context.Context, req admin.TrashAsk) (list admin.TrashList, err error) {
	if req.Limit <= 0 || req.Limit > admin.TrashPage {
		req.Limit = admin.TrashPage
	}
	err = svc.listTrash(ctx, req, req.Limit, func(first admin.TrashList) (bool, error) {
		list = first
		return false, nil
	})
	return list, err
}

// ListTrashParts implements admin.TrashHandler.
func (svc *RestoreService) ListTrashParts(
	ctx context.Context, req admin.TrashAsk, send func(admin.TrashList) error,
) error {
	return svc.listTrash(ctx, req, trashPartSize, func(part admin.TrashList) (bool, error) { return true, send(part) })
}

// listTrash calls send for the parts of a list, until it returns false. Even an empty list has one part.
func (svc *RestoreService) listTrash(
	ctx context.Context, req admin.TrashAsk, partSize int, send func(admin.TrashList) (more bool, err error),
) error {
	query, err := svc.parseListQuery(req)
	if err != nil {
		return err
	}

	return svc.withTrash(ctx, func(v *meta.StateView, userTrash *trash.UserView) error {
		found, err := userTrash.List(ctx, query)
		if err != nil {
			return err
		}
		head := admin.TrashList{
			Path:      query.Path,
			Entries:   []admin.TrashEntry{},
			Total:     found.Total,
			Temporary: found.Temporary,
			Older:     found.Older,
			ByOthers:  found.ByOthers,
			Anonymous: found.Anonymous,
		}
		if err := svc.describeDirectory(ctx, v, &head); err != nil {
			return err
		}
		if found.Rows == 0 {
			_, err := send(head)
			return err
		}

		describer := trashRowDescriber{svc, v, userTrash, svc.newRemoverDescriber(), map[meta.Ino]bool{}}
		var rows []trash.ListRow // of the next part
		listed := 0
		pathBytes := 0
		return found.EachRow(ctx, func(row trash.ListRow) (bool, error) {
			rows = append(rows, row)
			listed++
			pathBytes += len(row.Path)
			isLast := listed == found.Rows || listed == req.Limit
			if !isLast && len(rows) < partSize && pathBytes < listBytesMax {
				return true, nil
			}

			part := head
			part.More = listed < found.Rows
			if err := describer.addAll(ctx, &part, rows); err != nil {
				return false, err
			}
			rows = rows[:0]
			pathBytes = 0
			more, err := send(part)
			return more && !isLast, err
		})
	})
}

func (svc *RestoreService) parseListQuery(req admin.TrashAsk) (query trash.ListQuery, err error) {
	query = trash.ListQuery{Path: cleanPath(req.Path), Shallow: req.Shallow, Brief: req.Brief}
	query.Before, err = trash.ParseID(req.Before)
	if err == nil && req.By != "" {
		query.By, err = svc.parseActor(req.By)
	}
	return query, err
}

// trashRowDescriber describes the rows of one list.
type trashRowDescriber struct {
	service  *RestoreService
	view     *meta.StateView
	trash    *trash.UserView
	removers removerDescriber
	counted  map[meta.Ino]bool // files with several removed names, which take their space only once
}

// addAll appends rows to a part of the list. It reads their inodes together, because files that were removed together
// mostly have similar numbers.
func (d trashRowDescriber) addAll(ctx context.Context, part *admin.TrashList, rows []trash.ListRow) error {
	inos := make([]meta.Ino, len(rows))
	for i, row := range rows {
		inos[i] = row.Ino
	}
	slices.Sort(inos)

	inodes := make([]meta.Inode, len(inos))
	if err := d.view.StatEach(inos, func(i int, inode meta.Inode) { inodes[i] = inode }); err != nil {
		return err
	}

	for _, row := range rows {
		i, _ := slices.BinarySearch(inos, row.Ino)
		if inodes[i].Ino != row.Ino {
			return fault.New("trash list", fault.NotExist, "inode %d", row.Ino)
		}
		if err := d.add(ctx, part, row, inodes[i]); err != nil {
			return err
		}
	}
	return nil
}

func (d trashRowDescriber) add(ctx context.Context, part *admin.TrashList, row trash.ListRow, inode meta.Inode) error {
	by, err := d.trash.RemoverOf(ctx, row.PathEntry)
	if err != nil {
		return err
	}

	part.Entries = append(part.Entries, admin.TrashEntry{
		ID:       trash.ID(row.Key),
		Path:     row.Path,
		Type:     access.TypeName(row.Type),
		Size:     inode.Size,
		UID:      d.service.IDs.Users.Here(inode.UID),
		Removed:  timeOf(row.Time),
		Expires:  timeOf(row.Expires()),
		Replaced: row.Replaced(),
		Older:    row.Older,
		By:       d.removers.describe(by),
	})
	if !d.counted[row.Ino] {
		part.Bytes += trashBytes(inode)
	}
	if inode.TrashEntries() > 1 {
		d.counted[row.Ino] = true
	}
	return nil
}

// describeDirectory adds the rule of the listed directory. A path that is neither in the tree nor in the trash is an
// error, because it is probably misspelled.
func (svc *RestoreService) describeDirectory(
	ctx context.Context, v *meta.StateView, list *admin.TrashList,
) error {
	dir, err := access.ResolvePath(svc.callerOf(ctx).View(v), list.Path, func(meta.Inode) bool {
		return true
	})
	if err != nil && list.Total+list.Temporary+list.ByOthers+list.Anonymous == 0 {
		return fault.Advise(err, "dfsctl trash list, which shows all that you may see")
	}
	if err != nil || dir.Type != meta.Dir {
		return nil
	}
	retention, _, err := v.TrashRule(dir)
	shortest, belowErr := v.LeastRetentionBelow(dir)
	list.Keep = trash.FormatRetention(retention)
	list.KeepLeast = trash.FormatRetention(shortest)
	return errors.Join(err, belowErr)
}
