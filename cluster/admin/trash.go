package admin

import (
	"context"
	"time"

	"dfs/net/fault"
)

// TrashAsk is a request about the trash.
type TrashAsk struct {
	Path Path `json:"path"`

	Limit   int    `json:"limit,omitempty"`   // most entries to list; 0: all. ListTrash lists at most TrashPage
	Before  string `json:"before,omitempty"`  // list the entries that are older than the one with this id
	Shallow bool   `json:"shallow,omitempty"` // list only the entries of the directory Path itself
	Brief   bool   `json:"brief,omitempty"`   // leave out temporary files and older versions below Path
	By      string `json:"by,omitempty"`      // list only the entries that show this user: a name or a number

	ID     string        `json:"id,omitempty"`        // of the entry to restore; "": the newest one with the path
	To     Path          `json:"to,omitempty"`        // the new path, or a directory that takes it; "": the old path
	Within time.Duration `json:"within_ns,omitempty"` // undo all removals that are so recent; 0: the last one
	All    bool          `json:"all,omitempty"`       // also restore the names that were removed earlier

	Yes bool `json:"yes,omitempty"`
}

// TrashPage is the most entries in one answer of ListTrash.
const TrashPage = 20_000

// TrashList is the output of `dfsctl trash list`.
type TrashList struct {
	Schema  int          `json:"schema"`
	Path    string       `json:"path"`
	Keep    string       `json:"keep,omitempty"` // the rule of the directory Path, if it exists: "7d", "off"
	Total   int          `json:"total"`          // entries, also those that are not in this list
	Bytes   int64        `json:"bytes"`          // of the files that only the listed entries keep
	Entries []TrashEntry `json:"entries"`
	More    bool         `json:"more,omitempty"` // older entries follow

	KeepLeast string `json:"keep_least,omitempty"` // the shortest rule of Path and of the directories below it

	// The entries that a brief list has left out. They are no part of Total.
	Temporary int `json:"hidden_temporary,omitempty"`
	Older     int `json:"hidden_versions,omitempty"`

	// The entries that TrashAsk.By has left out, likewise: those that show another user, and those that show none.
	ByOthers  int `json:"hidden_by_others,omitempty"`
	Anonymous int `json:"hidden_without_user,omitempty"`
}

// TrashEntry is a removed name.
type TrashEntry struct {
	ID      string    `json:"id"`
	Path    string    `json:"path"`
	Name    []byte    `json:"path_bytes,omitempty"` // the path itself, if it is not UTF-8
	Type    string    `json:"type"`                 // as in FileStat
	Size    int64     `json:"size"`
	UID     uint32    `json:"uid"` // of its owner
	By      *Remover  `json:"by,omitempty"`
	Removed time.Time `json:"removed"`
	Expires time.Time `json:"expires"` // it goes earlier if space is short

	Replaced bool `json:"replaced,omitempty"`        // it is an earlier version of a file
	Older    int  `json:"hidden_versions,omitempty"` // of that file, in a brief list
}

// Restored is the output of `dfsctl trash restore`.
type Restored struct {
	Schema      int    `json:"schema"`
	Path        string `json:"path"`                 // that it has now
	Name        []byte `json:"path_bytes,omitempty"` // the path itself, if it is not UTF-8
	Files       int    `json:"files"`                // names of everything except directories
	Directories int    `json:"directories"`
	Bytes       int64  `json:"bytes"`

	Narrowed bool `json:"narrowed,omitempty"` // its mode shuts out those who could not read it at its old path

	Earlier int `json:"earlier"` // names that are no part of the removal, and stay in the trash
	Missing int `json:"missing"` // names of the removal that had expired or were dropped

	Skipped  int           `json:"skipped"`
	Examples []SkippedName `json:"skipped_names"` // the first SkippedMax of them
}

// SkippedMax limits Restored.Examples.
const SkippedMax = 100

// SkippedName is a name that was not restored.
type SkippedName struct {
	Path  string `json:"path"`
	Name  []byte `json:"path_bytes,omitempty"` // the path itself, if it is not UTF-8
	Cause string `json:"cause"`
}

// Causes of a SkippedName.
const (
	SkippedExists  = "the name is taken"
	SkippedDenied  = "permission denied"
	SkippedChanged = "it or its directory has changed meanwhile"
)

// Skip notes a name that was not restored.
func (r *Restored) Skip(path, cause string) {
	r.Skipped++
	if len(r.Examples) < SkippedMax {
		r.Examples = append(r.Examples, SkippedName{path, nonUTF8(path), cause})
	}
}

// Emptied is the output of `dfsctl trash empty`.
type Emptied struct {
	Schema  int    `json:"schema"`
	Path    string `json:"path"`
	Done    bool   `json:"done"` // false: they were only counted
	Entries int    `json:"entries"`
	Bytes   int64  `json:"bytes"`
	Left    int    `json:"left"` // entries that belong to others, and their directories

	FarBytes int64 `json:"far_bytes,omitempty"` // the part of Bytes in files that far states still contain

	Held FailedSaves `json:"held,omitzero"` // their old contents stay, because Path is a directory
}

// FailedSaves are files whose save had a refused write. The trash holds their old contents.
type FailedSaves struct {
	Count int          `json:"count"`
	Files []FailedSave `json:"files,omitempty"` // up to FailedSavesMax of those that the caller may see

	NamesRefused bool `json:"names_refused,omitempty"` // the metadata has room only for trash restore

	Folder FailedSavesFolder `json:"folder,omitzero"`
}

// FailedSavesFolder is a folder with many of those files, whose restore to one time brings their old contents back.
type FailedSavesFolder struct {
	Path  Path      `json:"path"`
	Count int       `json:"count"`
	At    time.Time `json:"at"`
}

// FailedSavesMax limits FailedSaves.Files.
const FailedSavesMax = 100

// FailedSave is one of those files.
type FailedSave struct {
	Path      Path   `json:"path"`
	ID        string `json:"id"`                   // of the version to restore
	TrashPath Path   `json:"trash_path,omitempty"` // of that version; it differs from Path after a rename

	HardLinked bool `json:"hard_linked,omitempty"` // a restore in place would split its names
}

// OpenDeletedFiles are deleted files that programs still have open. Their space counts as used.
type OpenDeletedFiles struct {
	Count int               `json:"count"`
	Bytes int64             `json:"bytes"`
	Files []OpenDeletedFile `json:"files,omitempty"` // the largest OpenDeletedMax of those that the caller may see
}

// OpenDeletedMax limits OpenDeletedFiles.Files.
const OpenDeletedMax = 100

// OpenDeletedFile is one of those files.
type OpenDeletedFile struct {
	Path  Path     `json:"path,omitempty"` // before the deletion; absent if it is unknown, or hidden from the caller
	Ino   uint64   `json:"ino"`
	Bytes int64    `json:"bytes"`
	Peers []string `json:"peers"` // names of the machines on which it is open
}

// TrashStatus is the state of the trash of the whole drive.
type TrashStatus struct {
	Keep       string `json:"keep"` // the rule of the top directory: "7d", "off"
	Entries    uint64 `json:"entries"`
	Bytes      int64  `json:"bytes"`
	LimitBytes int64  `json:"limit_bytes,omitempty"` // the size of the drive; absent while a peer is away

	OverLimit *time.Time `json:"over_limit,omitempty"` // when entries last went early because they were too many
	GaveWay   *time.Time `json:"gave_way,omitempty"`   // when entries last went early because space was short
}

var errNoTrashPath = fault.New("trash", fault.Invalid, "which path?")

// TrashHandler manages the trash, with the rights of the CallerCredentials.
type TrashHandler interface {
	// ListTrash returns the entries at Path and below it, the newest first. It uses Limit, Before, Shallow and Brief.
	ListTrash(ctx context.Context, ask TrashAsk) (TrashList, error)
	// ListTrashParts is ListTrash without the bound TrashPage. It sends one or more pages, all from one state, which it
	// holds until it returns. Each has the counts of the whole list, and the Bytes of its own entries.
	ListTrashParts(ctx context.Context, ask TrashAsk, send func(TrashList) error) error
	// RestoreTrash brings back the entry at Path with its tree. If Path is a directory that exists, it undoes the last
	// removal below it. It uses ID, To, Within and All, and returns fault.NotExist, Exist or Permission.
	RestoreTrash(ctx context.Context, ask TrashAsk) (Restored, error)
	// EmptyTrash drops the entries at Path and below it. Without Yes it only counts them.
	EmptyTrash(ctx context.Context, ask TrashAsk) (Emptied, error)
}

// withTrashRequest returns an answer that checks the TrashAsk, and passes it to a method.
func withTrashRequest[D any](
	method func(TrashHandler, context.Context, TrashAsk) (D, error),
) func(TrashHandler, verbCall) (D, error) {
	return func(h TrashHandler, r verbCall) (doc D, err error) {
		if r.Trash == nil || r.Trash.Path == "" {
			return doc, errNoTrashPath
		}
		return method(h, r.ctx, *r.Trash)
	}
}

var listTrashVerb = registerVerb(verbSpec[TrashHandler, TrashList]{
	name:   "trash-list",
	access: checkedByNode,
	answer: withTrashRequest(TrashHandler.ListTrash),
})

func (c *Client) ListTrash(ctx context.Context, ask TrashAsk) (TrashList, error) {
	return listTrashVerb.call(ctx, c, verbArgs{Trash: &ask})
}

var restoreTrashVerb = registerVerb(verbSpec[TrashHandler, Restored]{
	name:   "trash-restore",
	access: checkedByNode,
	action: func(q verbArgs) (auditedClusterChange, bool) {
		if q.Trash == nil {
			return auditedClusterChange{}, false
		}
		return auditedClusterChange{command: "trash restore", target: string(q.Trash.Path), ownerAllowed: true}, true
	},
	answer: withTrashRequest(TrashHandler.RestoreTrash),
})

func (c *Client) RestoreTrash(ctx context.Context, ask TrashAsk) (Restored, error) {
	return restoreTrashVerb.call(ctx, c, verbArgs{Trash: &ask})
}

var emptyTrashVerb = registerVerb(verbSpec[TrashHandler, Emptied]{
	name:   "trash-empty",
	access: checkedByNode,
	action: func(q verbArgs) (auditedClusterChange, bool) {
		if q.Trash == nil {
			return auditedClusterChange{}, false
		}
		return auditedClusterChange{command: "trash empty", target: string(q.Trash.Path), ownerAllowed: true},
			q.Trash.Yes
	},
	answer: withTrashRequest(TrashHandler.EmptyTrash),
})

func (c *Client) EmptyTrash(ctx context.Context, ask TrashAsk) (Emptied, error) {
	return emptyTrashVerb.call(ctx, c, verbArgs{Trash: &ask})
}
