package admin

import (
	"context"
	"io"
	"time"

	"dfs/net/fault"
)

// Versioner is implemented by nodes that know the earlier contents of files. Each method acts with the rights of the
// Caller, and follows no symbolic link. An ID is valid only with the path for which it was listed.
type Versioner interface {
	// Versions lists the earlier contents of the file at Path, which may be gone. It returns fault.NotExist or IsDir.
	Versions(ctx context.Context, ask VersionAsk) (FileVersions, error)
	// ReadVersion returns up to Length bytes of the version ID of Path, from Offset on.
	ReadVersion(ctx context.Context, ask VersionAsk) (VersionPart, error)
	// RestoreVersions brings back a file, or the changed files of a directory. It uses At or ID, To and DryRun.
	RestoreVersions(ctx context.Context, ask VersionAsk) (VersionsRestored, error)
}

// VersionAsk is a request about earlier contents.
type VersionAsk struct {
	Path Path   `json:"path"`
	ID   string `json:"id,omitempty"`
	// A file that was moved keeps its versions from the paths below Within; "": below its own directory.
	Within Path `json:"within,omitempty"`

	At     time.Time `json:"at,omitzero"`
	To     Path      `json:"to,omitempty"` // a new path in the drive, or a directory that takes the file
	DryRun bool      `json:"dry_run,omitempty"`
	Plan   string    `json:"plan,omitempty"` // from a dry run; if the plan is another one now: fault.Conflict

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
}

// VersionsMax limits the lists in FileVersions and VersionsRestored.
const VersionsMax = 10_000

// FileVersion is the contents that a file had for some time.
type FileVersion struct {
	ID       string    `json:"id,omitempty"` // of an entry of the trash, or of a snapshot
	Saved    time.Time `json:"saved"`
	Size     int64     `json:"size"`
	Replaced time.Time `json:"replaced,omitzero"`  // only for a version in the trash
	Expires  time.Time `json:"expires,omitzero"`   // likewise; it goes earlier if space is short
	Snapshot string    `json:"snapshot,omitempty"` // the name of the newest snapshot that has it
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
	Bytes     int64 `json:"bytes"`
	Unchanged int   `json:"unchanged"`
	Newer     int   `json:"newer"` // files that were born later, and stay
	Skipped   int   `json:"skipped"`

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

// SkippedFile is a file or directory that a restore has left as it is.
type SkippedFile struct {
	Path   Path   `json:"path"`
	Cause  string `json:"cause"`  // one word, for scripts
	Reason string `json:"reason"` // for people
}

// versionVerb returns the handler of a verb of the Versioner.
func versionVerb[T any](
	n Node, method func(Versioner, context.Context, VersionAsk) (T, error),
) func(context.Context, question) (any, error) {
	return func(ctx context.Context, q question) (any, error) {
		if q.Version.Path == "" {
			return nil, fault.New("versions", fault.Invalid, "which path?")
		}
		return withSchema(optional(n, func(v Versioner) (T, error) { return method(v, ctx, q.Version) }))
	}
}

// act returns the act of a restore. The node checks the rights.
func (a VersionAsk) act() (act, bool) {
	return act{what: "restore", on: Plain(string(a.Path)), own: true, routine: true}, !a.DryRun
}

var _ Versioner = (*Client)(nil)

func (c *Client) Versions(ctx context.Context, ask VersionAsk) (l FileVersions, err error) {
	return l, c.askNewer(ctx, "versions", question{Version: ask}, &l)
}

func (c *Client) ReadVersion(ctx context.Context, ask VersionAsk) (p VersionPart, err error) {
	return p, c.askNewer(ctx, "version-read", question{Version: ask}, &p)
}

func (c *Client) RestoreVersions(ctx context.Context, ask VersionAsk) (r VersionsRestored, err error) {
	return r, c.askNewer(ctx, "version-restore", question{Version: ask}, &r)
}

// OpenVersion returns a reader of a version. It is not safe for concurrent use, and need not be closed.
func OpenVersion(ctx context.Context, from Versioner, ask VersionAsk) (*io.SectionReader, FileVersion, error) {
	r := &versionReader{ctx: ctx, from: from, ask: ask}
	part, err := from.ReadVersion(ctx, r.ask)
	return io.NewSectionReader(r, 0, part.Size), part.FileVersion, err
}

// versionReader keeps the last part that it has read.
type versionReader struct {
	ctx  context.Context
	from Versioner
	ask  VersionAsk
	part []byte // at ask.Offset
}

func (r *versionReader) ReadAt(p []byte, off int64) (n int, err error) {
	for n < len(p) {
		at := off + int64(n)
		if at < r.ask.Offset || at >= r.ask.Offset+int64(len(r.part)) {
			r.ask.Offset, r.ask.Length, r.part = at, VersionPartMax, nil
			part, err := r.from.ReadVersion(r.ctx, r.ask)
			if err != nil {
				return n, err
			}
			if len(part.Bytes) == 0 {
				return n, io.ErrUnexpectedEOF
			}
			r.part = part.Bytes
		}
		n += copy(p[n:], r.part[at-r.ask.Offset:])
	}
	return n, nil
}
