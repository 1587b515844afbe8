package admin

import (
	"context"
	"fmt"
	"strconv"
	"strings"
)

// NoLimit removes a limit in QuotaLimits.
const NoLimit = -1

// QuotaLimits changes the limits that are not nil. A directory without any limit has no quota.
type QuotaLimits struct {
	Bytes *int64 `json:"bytes,omitempty"`
	Files *int64 `json:"files,omitempty"`
}

// String returns the limits as people write them.
func (l QuotaLimits) String() string {
	var parts []string
	add := func(name string, n *int64) {
		switch {
		case n == nil:
		case *n == NoLimit:
			parts = append(parts, name+"=none")
		default:
			parts = append(parts, name+"="+strconv.FormatInt(*n, 10))
		}
	}
	add("bytes", l.Bytes)
	add("files", l.Files)
	return strings.Join(parts, ",")
}

// DirQuotas is a list of quotas on directories.
type DirQuotas struct {
	Schema      int        `json:"schema"`
	Directories []DirQuota `json:"directories"`
	Counting    bool       `json:"counting"` // a quota was set or removed, and the usage is not exact yet
}

// DirQuota is the limits of a directory, and the usage of everything below it.
type DirQuota struct {
	Path     Path   `json:"path"` // "" if it is not known
	Ino      uint64 `json:"ino"`
	Bytes    int64  `json:"bytes"`
	Files    int64  `json:"files"`
	MaxBytes *int64 `json:"max_bytes"` // null: no limit
	MaxFiles *int64 `json:"max_files"`
	Full     bool   `json:"full"` // FullPercent of a limit are used

	// HistoryBytes is about what only snapshots and the trash hold of its files. Only a QuotaHistory has it.
	HistoryBytes *int64 `json:"history_bytes,omitempty"`
}

// FullPercent is the share of a limit from which a quota counts as full. Writes fail before the last byte is used.
const FullPercent = 95

// FullQuotasText returns the line of the status about n full quotas.
func FullQuotasText(n int) string {
	if n == 1 {
		return "the quota of 1 directory is full or nearly full (dfsctl quota list)"
	}
	return fmt.Sprintf("the quotas of %d directories are full or nearly full (dfsctl quota list)", n)
}

// QuotaHandler manages the quotas of directories.
type QuotaHandler interface {
	// Quotas returns the quotas that limit a path, the innermost first; for "" it returns all, sorted by their paths.
	Quotas(ctx context.Context, path string) (DirQuotas, error)
	// QuotaHistory counts the room that counts for no limit, which may take minutes. Meanwhile it calls progress, one
	// call at a time.
	QuotaHistory(ctx context.Context, progress func(HistoryProgress)) (QuotaHistory, error)
	// SetQuota changes the limits of a directory, and returns the quotas that limit it. Errors: fault.NotDir;
	// NotExist, also if a quota that does not exist is removed.
	SetQuota(ctx context.Context, path string, l QuotaLimits) (DirQuotas, error)
}

var quotasVerb = registerVerb(verbSpec[QuotaHandler, DirQuotas]{
	name:   "quotas",
	access: fileOwner,
	answer: withPath(QuotaHandler.Quotas),
})

func (c *Client) Quotas(ctx context.Context, path string) (DirQuotas, error) {
	return quotasVerb.call(ctx, c, verbArgs{Path: Path(path)})
}

var setQuotaVerb = registerVerb(verbSpec[QuotaHandler, DirQuotas]{
	name: "setquota",
	action: func(q verbArgs) (auditedClusterChange, bool) {
		return auditedClusterChange{command: "quota set " + q.Quota.String(), target: q.path()}, true
	},
	answer: func(h QuotaHandler, r verbCall) (DirQuotas, error) { return h.SetQuota(r.ctx, r.path(), r.Quota) },
})

func (c *Client) SetQuota(ctx context.Context, path string, l QuotaLimits) (DirQuotas, error) {
	return setQuotaVerb.call(ctx, c, verbArgs{Path: Path(path), Quota: l})
}
