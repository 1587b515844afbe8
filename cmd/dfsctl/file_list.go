package main

import (
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/net/bytetext"
	"dfs/net/cluster"
)

// fileListing is the answer of file list.
type fileListing struct {
	Schema  int             `json:"schema"`
	Path    bytetext.Text   `json:"path"`
	Entries []fileListEntry `json:"entries"`
}

type fileListEntry struct {
	Name  bytetext.Text `json:"name"`
	Type  string        `json:"type"`
	Mode  string        `json:"mode"`
	Size  int64         `json:"size"` // 0 unless it is a regular file
	Mtime time.Time     `json:"mtime"`
}

// fileTypes has the words of dfsctl stat.
var fileTypes = map[fs.FileMode]string{
	0:                                 "file",
	fs.ModeDir:                        "directory",
	fs.ModeSymlink:                    "symlink",
	fs.ModeNamedPipe:                  "fifo",
	fs.ModeSocket:                     "socket",
	fs.ModeDevice | fs.ModeCharDevice: "character device",
	fs.ModeDevice:                     "block device",
}

func (x *app) fileListCmd() *cobra.Command {
	c := &cobra.Command{Use: "list [PATH]", Short: "list a directory on the drive", Args: cobra.MaximumNArgs(1)}
	c.RunE = func(c *cobra.Command, args []string) error {
		name := "."
		if len(args) > 0 {
			name = args[0]
		}

		loc, err := x.locateFile(c, name)
		if err != nil {
			return err
		}
		entries, err := loc.files.ListFiles(c.Context(), loc.path)
		if err != nil {
			return loc.addHint(c, err)
		}
		slices.SortFunc(entries, func(a, b admin.FileEntry) int { return cmp.Compare(a.Name, b.Name) })
		doc := fileListing{admin.Schema, bytetext.Text(loc.drivePath()), []fileListEntry{}}
		for _, e := range entries {
			if !e.Mode.IsRegular() {
				e.Size = 0
			}
			mode := fmt.Sprintf("%04o", uint32(e.Mode.Perm()))
			doc.Entries = append(doc.Entries, fileListEntry{e.Name, fileTypes[e.Mode.Type()], mode, e.Size, e.Mtime})
		}
		return x.printResult(c, doc, doc.print)
	}
	return c
}

func (l fileListing) print(w io.Writer) {
	if len(l.Entries) == 0 {
		fmt.Fprintf(w, "%s is empty\n", cli.Printable(string(l.Path)))
		return
	}
	fmt.Fprintln(w, "MODE\tSIZE\tMODIFIED\tNAME")
	for _, e := range l.Entries {
		size := e.Type
		if e.Type == "file" {
			size = cluster.FormatBytes(e.Size)
		}
		modified := e.Mtime.Local().Format(time.DateTime)
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", e.Mode, size, modified, cli.Printable(string(e.Name)))
	}
}
