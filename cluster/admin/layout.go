package admin

import "context"

// Conversion is the progress of ConvertLayout.
type Conversion struct {
	Schema  int    `json:"schema"`
	Path    string `json:"path"`
	Running bool   `json:"running"`
	Files   int    `json:"files"`
	Bytes   int64  `json:"bytes"`   // moved to stripes, or from stripes to copies
	Stripes int    `json:"stripes"` // created
	Packed  int    `json:"packed"`  // pieces of small files that were moved into shared extents
	Left    int    `json:"left"`    // pieces of files that could not be converted
	Note    string `json:"note,omitempty"`

	Unchanged UnchangedLayouts `json:"unchanged,omitzero"` // set only by ConvertLayout
}

// UnchangedLayouts counts the files and directories that still differ from the layout of a converted directory.
type UnchangedLayouts struct {
	// Files and Dirs have their own policy, unit or commit setting, which a conversion does not change.
	Files int `json:"files"`
	Dirs  int `json:"dirs"`
	// Settings has the converted directory's values of those that differ, such as "policy=local-first,unit=64K".
	Settings string `json:"settings"`

	Linked   int `json:"linked"`   // files that keep a safer layout, because they have a hard link outside
	Unlisted int `json:"unlisted"` // directories that the user may not list, whose contents were left out
}

// LayoutPlan describes the effect of a layout.
type LayoutPlan struct {
	Schema   int     `json:"schema"`
	Path     string  `json:"path"`
	Layout   Layout  `json:"layout"`
	Files    int     `json:"files"`
	Bytes    int64   `json:"bytes"`    // of the files below the directory
	Now      int64   `json:"now"`      // bytes that their replicas and shards take now
	Then     int64   `json:"then"`     // bytes that they would take
	Space    float64 `json:"space"`    // bytes stored for each byte
	Failures int     `json:"failures"` // number of present peers that may fail at once without loss of data
	Repair   float64 `json:"repair"`   // bytes read to restore one lost byte
}

func convertAction(q verbArgs) (auditedClusterChange, bool) {
	return auditedClusterChange{command: "layout convert", target: q.path(), ownerAllowed: true}, true
}

var convertVerb = registerVerb(verbSpec[Conversion]{
	name:   "convert",
	action: convertAction,
	answer: withPath(ManagedPeer.ConvertLayout),
})

func (c *Client) ConvertLayout(ctx context.Context, path string) (Conversion, error) {
	return convertVerb.call(ctx, c, verbArgs{Path: Path(path)})
}

var applyLayoutsVerb = registerVerb(verbSpec[Conversion]{
	name:   "apply-layouts",
	action: convertAction,
	answer: withPath(ManagedPeer.ApplyLayouts),
})

func (c *Client) ApplyLayouts(ctx context.Context, path string) (Conversion, error) {
	return applyLayoutsVerb.call(ctx, c, verbArgs{Path: Path(path)})
}

var conversionVerb = registerVerb(verbSpec[Conversion]{
	name:   "conversion",
	answer: withPath(ManagedPeer.Conversion),
})

func (c *Client) Conversion(ctx context.Context, path string) (Conversion, error) {
	return conversionVerb.call(ctx, c, verbArgs{Path: Path(path)})
}

var planLayoutVerb = registerVerb(verbSpec[LayoutPlan]{
	name:   "planlayout",
	access: fileOwner,
	answer: func(r verbCall) (LayoutPlan, error) { return r.node.PlanLayout(r.ctx, r.path(), r.Text) },
})

func (c *Client) PlanLayout(ctx context.Context, path, text string) (LayoutPlan, error) {
	return planLayoutVerb.call(ctx, c, verbArgs{Path: Path(path), Text: text})
}

var layoutVerb = registerVerb(verbSpec[Layout]{
	name:   "layout",
	access: fileOwner,
	answer: withPath(ManagedPeer.Layout),
})

func (c *Client) Layout(ctx context.Context, path string) (Layout, error) {
	return layoutVerb.call(ctx, c, verbArgs{Path: Path(path)})
}

var setLayoutVerb = registerVerb(verbSpec[Layout]{
	name:   "setlayout",
	access: checkedByNode,
	action: func(q verbArgs) (auditedClusterChange, bool) {
		return auditedClusterChange{
			command:       "layout set " + q.Text,
			target:        q.path(),
			ownerAllowed:  true,
			skipUserAudit: true,
			userAdvice:    ownLayoutAdvice,
		}, true
	},
	answer: func(r verbCall) (Layout, error) { return r.node.SetLayout(r.ctx, r.path(), r.Text) },
})

func (c *Client) SetLayout(ctx context.Context, path, text string) (Layout, error) {
	return setLayoutVerb.call(ctx, c, verbArgs{Path: Path(path), Text: text})
}

// ownLayoutAdvice is how a user sets the layout of a directory without the daemon's control socket.
const ownLayoutAdvice = "for your own directory: setfattr -n user.dfs.layout -v copies=2 DIRECTORY"
