package meta

import (
	"dfs/net/cluster"
	"dfs/net/wire"
)

// MarkOpenDeleted records which machines keep deleted files open. Only the leader hears of open files, but every peer
// must know that their space cannot be freed. The marks serve reports, and protect no file from deletion.
type MarkOpenDeleted struct {
	Files []OpenMark // at most OpenMarksMax
}

// OpenMark replaces the mark of one file.
type OpenMark struct {
	Ino   Ino
	Peers []cluster.PeerID // at most OpenPeersMax; none: remove the mark
	Entry TrashKey         // the mark copies this entry if it exists, and otherwise keeps its earlier copy
}

// Limits of MarkOpenDeleted. They are part of the format.
const (
	OpenMarksMax = 64
	OpenPeersMax = 16
)

// OpenDeletedFile is the stored mark of a file. It is a moment behind the mounts, so the file may have been restored or
// reaped since.
type OpenDeletedFile struct {
	Ino   Ino
	Peers []cluster.PeerID
	Entry TrashEntry // names the file even after the trash has dropped it; zero if unknown
}

func (MarkOpenDeleted) kind() *opDescriptor { return markOpenDeletedOp }

var markOpenDeletedOp = registerOp(opSpec[MarkOpenDeleted]{
	number:   187,
	name:     "mark open deleted files",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *MarkOpenDeleted) {
		wire.List(f, &o.Files, OpenMarksMax, func(m *OpenMark) {
			wire.Uints(f, &m.Ino)
			openPeersFields(f, &m.Peers)
			trashKeyFields(f, &m.Entry)
		})
	},
	apply: withoutResult(func(a *opApplier, o MarkOpenDeleted) error {
		for _, mark := range o.Files {
			if err := a.setOpenMark(mark); err != nil {
				return err
			}
		}
		return nil
	}),
})

func openPeersFields(f *wire.FieldCodec, peers *[]cluster.PeerID) {
	wire.Peers(f, peers, OpenPeersMax)
}

func openMarkKey(ino Ino) []byte { return appendUint64(keyPrefix('A'), uint64(ino)) }

// storedOpenMark is the value of an openMarkKey.
type storedOpenMark struct {
	peers []cluster.PeerID
	key   TrashKey
	entry []byte // as the trash stores it
}

func (m *storedOpenMark) fields(f *wire.FieldCodec) {
	const entryBytesMax = 4096
	openPeersFields(f, &m.peers)
	trashKeyFields(f, &m.key)
	wire.CopiedBytes(f, &m.entry, entryBytesMax)
}

func (a *opApplier) setOpenMark(mark OpenMark) error {
	key := openMarkKey(mark.Ino)
	if len(mark.Peers) == 0 {
		return a.tx.Delete(key)
	}

	var stored storedOpenMark
	b, found, err := a.tx.Get(key)
	if err == nil && found {
		err = wrapCorrupt("mark of an open file", wire.ReadFields(b, stored.fields))
	}
	if err != nil {
		return err
	}

	entry, found, err := getTrashEntry(a.tx, mark.Entry)
	if err != nil {
		return err
	}
	if found && entry.Ino == mark.Ino {
		stored.key = entry.Key
		stored.entry = entry.encode()
	}

	stored.peers = mark.Peers
	return a.tx.Set(key, wire.AppendFields(nil, stored.fields))
}

// OpenDeletedFiles returns all marks of MarkOpenDeleted, in the order of their inodes.
func (v *StateView) OpenDeletedFiles() (files []OpenDeletedFile, err error) {
	err = scan(v.r, keyPrefix('A'), nil, func(k, b []byte) (more bool, err error) {
		var stored storedOpenMark
		if err := wire.ReadFields(b, stored.fields); err != nil {
			return false, wrapCorrupt("mark of an open file", err)
		}

		file := OpenDeletedFile{Ino: Ino(uint64At(k, 2)), Peers: stored.peers}
		if len(stored.entry) > 0 {
			file.Entry, err = decodeTrashEntry(stored.key, stored.entry)
		}
		files = append(files, file)
		return true, err
	})
	return files, err
}
