package admin

import (
	"context"
	"io"
	"time"

	"dfs/net/fault"
)

// VersionAsk is a request about earlier contents.
type VersionAsk struct {
	Path Path   `json:"path"`
	ID   string `json:"id,omitempty"`
	// A file that was moved keeps its versions from the paths below Within; "": below its own directory.
	Within Path `json:"within,omitempty"`

	At     time.Time `json:"at,omitzero"`
	To     Path      `json:"to,omitempty"` // a new path in the drive, or a directory that takes the file
	DryRun bool      `json:"dry_run,omitempty"`
	Plan   string    `json:"plan,omitempty"`   // from a dry run; if the plan is another one now: fault.Conflict
	Newest bool      `json:"newest,omitempty"` // restore a missing path from the newest snapshot that has it

	OnlyMissing bool `json:"only_missing,omitempty"` // with At, for a folder: replace no file

	Offset int64 `json:"offset,omitempty"`
	Length int   `json:"length,omitempty"` // at most VersionPartMax
}

// FileVersions is the output of `dfsctl versions`.
type FileVersions struct {
	Schema   int           `json:"schema"`
	Path     Path          `json:"path"`
	Present  *FileVersion  `json:"present"`  // null if the file is gone
	Total    int           `json:"total"`    // earlier versions
	Versions []FileVersion `json:"versions"` // the newest VersionsMax of them, the newest first

	LeftOut []Path `json:"left_out,omitempty"` // directories above it that schedules leave out
	OldPeer bool   `json:"old_peer,omitempty"` // a peer is so old that truncations leave no versions
}

// VersionsMax limits the lists in FileVersions and VersionsRestored.
const VersionsMax = 10_000

// FileVersion is the contents that a file had for some time.
type FileVersion struct {
	ID       string    `json:"id,omitempty"` // of an entry of the trash, or of a snapshot
	Saved    time.Time `json:"saved"`
	Mtime    time.Time `json:"mtime,omitzero"` // as the file showed it; differs from Saved if a program has set it
	Size     int64     `json:"size"`
	Replaced time.Time `json:"replaced,omitzero"`  // only for a version in the trash
	Expires  time.Time `json:"expires,omitzero"`   // likewise; it goes earlier if space is short
	Snapshot string    `json:"snapshot,omitempty"` // the name of the newest snapshot that has it
	By       *Remover  `json:"by,omitempty"`       // who has replaced or removed it; only for a version in the trash
}

// VersionPart is a range of the bytes of a version.
type VersionPart struct {
	FileVersion
	Bytes []byte `json:"bytes"`
}

// VersionPartMax is the most bytes in a VersionPart.
const VersionPartMax = 4 << 20

// VersionsRestored is the output of `dfsctl restore`. In a dry run it says what would happen.
type VersionsRestored struct {
	Schema    int       `json:"schema"`
	Path      Path      `json:"path"`
	Directory bool      `json:"directory"`
	DryRun    bool      `json:"dry_run"`
	Plan      string    `json:"plan"`  // see VersionAsk
	Began     time.Time `json:"began"` // a restore to this time undoes this one

	Restored  int   `json:"restored"`
	Replaced  int   `json:"replaced"` // those of Restored that take the place of a present file
	Bytes     int64 `json:"bytes"`
	Unchanged int   `json:"unchanged"`
	Newer     int   `json:"newer"` // files that were born later, and stay
	Skipped   int   `json:"skipped"`

	Directories int       `json:"directories,omitempty"` // missing ones that are back
	Trash       *Restored `json:"trash,omitempty"`       // if dfsctl has undone a removal; Files is then empty

	Files   []RestoredFile `json:"files"`
	Skips   []SkippedFile  `json:"skipped_files"`
	LeftOut []Path         `json:"left_out,omitempty"` // directories that keep no history, and stay as they are
}

// RestoredFile is a file that has earlier contents again.
type RestoredFile struct {
	Path    Path        `json:"path"`
	Version FileVersion `json:"version"`
	New     bool        `json:"new"`             // it has replaced nothing
	Aside   Path        `json:"aside,omitempty"` // the replaced file, if it has not gone to the trash

	Narrowed bool `json:"narrowed,omitempty"` // its mode shuts out those who could not read the version
}

// SkippedFile is a file or directory that a restore has not made what it was.
type SkippedFile struct {
	Path   Path   `json:"path"`
	Cause  string `json:"cause"`  // one word, for scripts
	Reason string `json:"reason"` // for people
	Move   *Move  `json:"moved,omitempty"`
}

// Move says where a file or directory has gone.
type Move struct {
	To      Path `json:"to,omitempty"`      // absent if the user may not see it there
	Removed bool `json:"removed,omitempty"` // To is in the trash
}

// Sources says from where a path can be restored.
type Sources struct {
	Type    string `json:"type,omitempty"` // as in FileStat, also of a missing path; absent if nothing has it
	Missing bool   `json:"missing"`

	// Trash is the entry of a missing path, unless a snapshot has a later file. Replaced is when its removal began.
	Trash    *FileVersion `json:"trash,omitempty"`
	Snapshot *FileVersion `json:"snapshot,omitempty"`  // the newest one with the path
	Taken    time.Time    `json:"taken,omitzero"`      // the time of that snapshot
	PathThen Path         `json:"path_then,omitempty"` // the path in that snapshot
	Journal  bool         `json:"journal,omitempty"`   // Trash was removed with its journal
	Move     *Move        `json:"moved,omitempty"`

	Changes []FolderChange `json:"changes,omitempty"` // below a present directory, the newest first
}

// FolderChange is a series of saves, or of removals.
type FolderChange struct {
	Began   time.Time `json:"began"`
	Removal bool      `json:"removal"`
	Count   int       `json:"count"`
	Example Path      `json:"example"`
	Joined  int       `json:"joined,omitempty"` // the number of further, earlier changes for which it stands

	By     []*Remover `json:"by,omitempty"`      // the first few
	ByMore bool       `json:"by_more,omitempty"` // there are others, or some that the caller may not see
}

// VersionHandler serves earlier contents of files, with the rights of the CallerCredentials. It follows no symbolic
// link. An ID is valid only with the path for which it was listed.
type VersionHandler interface {
	// Versions lists the earlier contents of the file at Path, which may be gone. It returns fault.NotExist or IsDir.
	Versions(ctx context.Context, ask VersionAsk) (FileVersions, error)
	// ReadVersion returns up to Length bytes of the version ID of Path, from Offset on.
	ReadVersion(ctx context.Context, ask VersionAsk) (VersionPart, error)
	// Sources says from where Path can be restored.
	Sources(ctx context.Context, ask VersionAsk) (Sources, error)
	// RestoreVersions brings back a file, or the changed files of a directory. It needs At, ID or Newest.
	// If it fails midway, the result has the files that are done.
	RestoreVersions(ctx context.Context, ask VersionAsk) (VersionsRestored, error)
}

// withVersionRequest returns an answer that checks the VersionAsk, and passes it to a method.
func withVersionRequest[D any](
	method func(VersionHandler, context.Context, VersionAsk) (D, error),
) func(VersionHandler, verbCall) (D, error) {
	return func(h VersionHandler, r verbCall) (doc D, err error) {
		if r.Version.Path == "" {
			return doc, fault.New("versions", fault.Invalid, "which path?")
		}
		return method(h, r.ctx, r.Version)
	}
}

var versionsVerb = registerVerb(verbSpec[VersionHandler, FileVersions]{
	name:   "versions",
	access: checkedByNode,
	answer: withVersionRequest(VersionHandler.Versions),
})

func (c *Client) Versions(ctx context.Context, ask VersionAsk) (FileVersions, error) {
	return versionsVerb.call(ctx, c, verbArgs{Version: ask})
}

var sourcesVerb = registerVerb(verbSpec[VersionHandler, Sources]{
	name:   "version-sources",
	access: checkedByNode,
	answer: withVersionRequest(VersionHandler.Sources),
})

func (c *Client) Sources(ctx context.Context, ask VersionAsk) (Sources, error) {
	return sourcesVerb.call(ctx, c, verbArgs{Version: ask})
}

var readVersionVerb = registerVerb(verbSpec[VersionHandler, VersionPart]{
	name:   "version-read",
	access: checkedByNode,
	answer: withVersionRequest(VersionHandler.ReadVersion),
})

func (c *Client) ReadVersion(ctx context.Context, ask VersionAsk) (VersionPart, error) {
	return readVersionVerb.call(ctx, c, verbArgs{Version: ask})
}

var restoreVersionsVerb = registerVerb(verbSpec[VersionHandler, VersionsRestored]{
	name:   "version-restore",
	access: checkedByNode,
	action: func(q verbArgs) (auditedClusterChange, bool) {
		return auditedClusterChange{
				command:       "restore",
				target:        string(q.Version.Path),
				ownerAllowed:  true,
				skipUserAudit: true,
			},
			!q.Version.DryRun
	},
	isNotable: func(doc VersionsRestored) bool { return doc.Replaced > 0 },
	answer:    withVersionRequest(VersionHandler.RestoreVersions),
})

func (c *Client) RestoreVersions(ctx context.Context, ask VersionAsk) (VersionsRestored, error) {
	return restoreVersionsVerb.call(ctx, c, verbArgs{Version: ask})
}

// FileVersionSource is a Client or a VersionHandler.
type FileVersionSource interface {
	ReadVersion(ctx context.Context, ask VersionAsk) (VersionPart, error)
}

// OpenVersion returns a reader of a version. It is not safe for concurrent use, and need not be closed.
func OpenVersion(ctx context.Context, from FileVersionSource, ask VersionAsk) (*io.SectionReader, FileVersion, error) {
	r := &fileVersionReader{ctx: ctx, source: from, req: ask}
	part, err := from.ReadVersion(ctx, r.req)
	return io.NewSectionReader(r, 0, part.Size), part.FileVersion, err
}

// fileVersionReader keeps the last part that it has read.
type fileVersionReader struct {
	ctx    context.Context
	source FileVersionSource
	req    VersionAsk
	part   []byte // at req.Offset
}

func (r *fileVersionReader) ReadAt(p []byte, off int64) (n int, err error) {
	for n < len(p) {
		pos := off + int64(n)
		if pos < r.req.Offset || pos >= r.req.Offset+int64(len(r.part)) {
			r.req.Offset = pos
			r.req.Length = VersionPartMax
			r.part = nil
			part, err := r.source.ReadVersion(r.ctx, r.req)
			if err != nil {
				return n, err
			}
			if len(part.Bytes) == 0 {
				return n, io.ErrUnexpectedEOF
			}
			r.part = part.Bytes
		}
		n += copy(p[n:], r.part[pos-r.req.Offset:])
	}
	return n, nil
}
