package admin

import "context"

// Striper is implemented by nodes that can convert existing files to another layout.
type Striper interface {
	// ConvertLayout gives everything below a directory its number of copies or shards, and begins to convert the files.
	// It does not wait until the files have been idle for a while. It returns fault.NotDir.
	ConvertLayout(ctx context.Context, path string) (Conversion, error)
	// ApplyLayouts is like ConvertLayout for the files whose layouts have parity. It changes no layout.
	ApplyLayouts(ctx context.Context, path string) (Conversion, error)
	// Conversion returns the progress of a directory's last conversion. It returns fault.NotExist if there was none
	// since this peer started.
	Conversion(ctx context.Context, path string) (Conversion, error)
	// PlanLayout describes the effect of a layout on a directory, without setting it.
	PlanLayout(ctx context.Context, path, text string) (LayoutPlan, error)
}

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

func (c *Client) ConvertLayout(ctx context.Context, path string) (d Conversion, err error) {
	return d, c.ask(ctx, "convert", question{Path: Path(path)}, &d)
}

func (c *Client) ApplyLayouts(ctx context.Context, path string) (d Conversion, err error) {
	return d, c.ask(ctx, "apply-layouts", question{Path: Path(path)}, &d)
}

func (c *Client) Conversion(ctx context.Context, path string) (d Conversion, err error) {
	return d, c.ask(ctx, "conversion", question{Path: Path(path)}, &d)
}

func (c *Client) PlanLayout(ctx context.Context, path, text string) (p LayoutPlan, err error) {
	return p, c.ask(ctx, "planlayout", question{Path: Path(path), Text: text}, &p)
}
