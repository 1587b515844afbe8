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

	Linked   int `json:"linked"`   // files that keep a safer layout, because they have a hard link outside or in Spared
	Unlisted int `json:"unlisted"` // directories that the user may not list, whose contents were left out

	// Spared lists the subdirectories that keep a layout of their own, because it survives more failures. The counts
	// above leave out their contents.
	Spared     []SparedDir `json:"spared,omitempty"`
	MoreSpared int         `json:"more_spared,omitempty"` // those beyond the limit of the list
}

// SparedDir is a subdirectory that a conversion has not made less safe.
type SparedDir struct {
	Path   Path   `json:"path"` // in the drive
	Layout string `json:"layout"`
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

	Replicas ReplicaSpace `json:"added_replicas,omitzero"` // set only for a higher replica count
}

func convertAction(q verbArgs) (auditedClusterChange, bool) {
	return auditedClusterChange{command: "layout convert", target: q.path(), ownerAllowed: true}, true
}

// ConversionHandler converts existing files to another layout.
type ConversionHandler interface {
	// PlanLayout describes the effect of a layout on a directory, without setting it.
	PlanLayout(ctx context.Context, path, text string) (LayoutPlan, error)
	// ConvertLayout gives everything below a directory its number of copies or shards, and begins to convert the files.
	// It spares subdirectories with a safer layout of their own. It does not wait until the files have been idle for a
	// while. It returns fault.NotDir.
	ConvertLayout(ctx context.Context, path string) (Conversion, error)
	// ApplyLayouts is like ConvertLayout for the files whose layouts have parity. It changes no layout.
	ApplyLayouts(ctx context.Context, path string) (Conversion, error)
	// Conversion returns the progress of a directory's last conversion. It returns fault.NotExist if there was none
	// since this peer started.
	Conversion(ctx context.Context, path string) (Conversion, error)
}

var convertVerb = registerVerb(verbSpec[ConversionHandler, Conversion]{
	name:   "convert",
	action: convertAction,
	answer: withPath(ConversionHandler.ConvertLayout),
})

func (c *Client) ConvertLayout(ctx context.Context, path string) (Conversion, error) {
	return convertVerb.call(ctx, c, verbArgs{Path: Path(path)})
}

var applyLayoutsVerb = registerVerb(verbSpec[ConversionHandler, Conversion]{
	name:   "apply-layouts",
	action: convertAction,
	answer: withPath(ConversionHandler.ApplyLayouts),
})

func (c *Client) ApplyLayouts(ctx context.Context, path string) (Conversion, error) {
	return applyLayoutsVerb.call(ctx, c, verbArgs{Path: Path(path)})
}

var conversionVerb = registerVerb(verbSpec[ConversionHandler, Conversion]{
	name:   "conversion",
	answer: withPath(ConversionHandler.Conversion),
})

func (c *Client) Conversion(ctx context.Context, path string) (Conversion, error) {
	return conversionVerb.call(ctx, c, verbArgs{Path: Path(path)})
}

var planLayoutVerb = registerVerb(verbSpec[ConversionHandler, LayoutPlan]{
	name:   "planlayout",
	access: fileOwner,
	answer: func(h ConversionHandler, r verbCall) (LayoutPlan, error) {
		return h.PlanLayout(r.ctx, r.path(), r.Text)
	},
})

func (c *Client) PlanLayout(ctx context.Context, path, text string) (LayoutPlan, error) {
	return planLayoutVerb.call(ctx, c, verbArgs{Path: Path(path), Text: text})
}

// LayoutHandler reads and sets the layouts of directories.
type LayoutHandler interface {
	Layout(ctx context.Context, path string) (Layout, error)
	// SetLayout changes the fields named in text ("copies=3,unit=64K") for a directory, and keeps the others. It
	// returns fault.NotDir.
	SetLayout(ctx context.Context, path, text string) (Layout, error)
}

var layoutVerb = registerVerb(verbSpec[LayoutHandler, Layout]{
	name:   "layout",
	access: fileOwner,
	answer: withPath(LayoutHandler.Layout),
})

func (c *Client) Layout(ctx context.Context, path string) (Layout, error) {
	return layoutVerb.call(ctx, c, verbArgs{Path: Path(path)})
}

var setLayoutVerb = registerVerb(verbSpec[LayoutHandler, Layout]{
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
	answer: func(h LayoutHandler, r verbCall) (Layout, error) { return h.SetLayout(r.ctx, r.path(), r.Text) },
})

func (c *Client) SetLayout(ctx context.Context, path, text string) (Layout, error) {
	return setLayoutVerb.call(ctx, c, verbArgs{Path: Path(path), Text: text})
}

// ownLayoutAdvice is how a user sets the layout of a directory without the daemon's control socket.
const ownLayoutAdvice = "for your own directory: setfattr -n user.dfs.layout -v copies=2 DIRECTORY"
