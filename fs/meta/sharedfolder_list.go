package meta

import "dfs/net/wire"

// GroupSharedFolder is a directory that was declared as shared by a group.
type GroupSharedFolder struct {
	Dir   Ino
	GID   uint32
	Stage FolderSharingProgress
}

// FolderSharingProgress says how far the files of a GroupSharedFolder are converted. The numbers are stored and sent.
type FolderSharingProgress uint8

const (
	NotShared     FolderSharingProgress = iota
	SharingBegins                       // some inodes may lack the mark
	FullyShared
	SharingEnds // some inodes may still have the mark
)

func (s *GroupSharedFolder) fields(f *wire.FieldCodec) {
	wire.Uints(f, &s.Dir)
	wire.Uint32s(f, &s.GID)
	wire.Byte(f, &s.Stage)
}

var foldersKey = []byte{tag, 'E'}

func foldersFields(f *wire.FieldCodec, list *[]GroupSharedFolder) {
	wire.List(f, list, foldersMax, func(s *GroupSharedFolder) { s.fields(f) })
}

// sharedFolders returns the folders whose declaration holds, also those in the trash.
func sharedFolders(r stateReader, onlyUnfinished bool) (valid []GroupSharedFolder, err error) {
	b, found, err := r.Get(foldersKey)
	if err != nil || !found {
		return nil, err
	}

	var list []GroupSharedFolder
	d := wire.NewReader(b)
	foldersFields(d.Fields(), &list)
	for _, f := range list {
		if onlyUnfinished && f.Stage == FullyShared {
			continue
		}
		dir, found, err := getInode(r, f.Dir)
		if err != nil {
			return nil, err
		}
		if found && (dir.Shared == f.Dir || (dir.Shared == 0 && f.Stage == SharingEnds)) {
			valid = append(valid, f)
		}
	}
	return valid, wrapCorrupt("shared folders", d.Done())
}

// SharedFolders returns all shared folders, also those in the trash.
func (v *StateView) SharedFolders() ([]GroupSharedFolder, error) {
	return sharedFolders(v.r, false)
}
