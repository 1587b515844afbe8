package meta

import "dfs/net/wire"

// SharedFolder is a directory that was declared as shared by the group GID; see sharedfolder.go.
type SharedFolder struct {
	Dir   Ino
	GID   uint32
	Stage SharingStage
}

// SharingStage says how far the files of a SharedFolder are converted. The numbers are stored and sent.
type SharingStage uint8

const (
	NotShared     SharingStage = iota
	SharingBegins              // some inodes may lack the mark
	FullyShared
	SharingEnds // some inodes may still have the mark
)

func (s *SharedFolder) fields(f *wire.FieldCodec) {
	wire.Uints(f, &s.Dir)
	wire.Uint32s(f, &s.GID)
	wire.Byte(f, &s.Stage)
}

// sharedFoldersKey stores the list of all shared folders as one value.
var sharedFoldersKey = []byte{tag, 'E'}

func sharedFoldersFields(f *wire.FieldCodec, list *[]SharedFolder) {
	wire.List(f, list, sharedFoldersMax, func(s *SharedFolder) { s.fields(f) })
}

// sharedFolders returns the shared folders, also those in the trash. With onlyUnfinished, it leaves out those that are
// FullyShared.
func sharedFolders(r stateReader, onlyUnfinished bool) (valid []SharedFolder, err error) {
	b, found, err := r.Get(sharedFoldersKey)
	if err != nil || !found {
		return nil, err
	}

	var list []SharedFolder
	d := wire.NewReader(b)
	d.Fields(func(f *wire.FieldCodec) { sharedFoldersFields(f, &list) })
	for _, f := range list {
		if onlyUnfinished && f.Stage == FullyShared {
			continue
		}
		dir, found, err := getInode(r, f.Dir)
		if err != nil {
			return nil, err
		}

		// The stored list may be outdated. A folder counts only if its directory exists and has its own mark, or has
		// lost the mark because its sharing ends.
		if found && (dir.Shared == f.Dir || (dir.Shared == 0 && f.Stage == SharingEnds)) {
			valid = append(valid, f)
		}
	}
	return valid, wrapCorrupt("shared folders", d.Done())
}

// SharedFolders returns all shared folders, also those in the trash.
func (v *StateView) SharedFolders() ([]SharedFolder, error) {
	return sharedFolders(v.r, false)
}
