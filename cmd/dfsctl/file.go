package main

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/net/bytetext"
	"dfs/net/drafts"
	"dfs/net/fault"
)

func (x *app) fileCmd() *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:   "file",
		Short: "copy, list and remove files, even without a mount",
		Long: `Copy single files to and from the drive, even without a mount. A PATH outside all mounts, such as
/docs/letter, starts at the drive's root.

If the peer has a mount, these commands use it, with your permissions. Otherwise the peer must be an admin, and only
its owner and root may use them, with access to every file.

put and get with --force replace the old file, so other hard links keep the old contents. On Windows, the new file
gets its permissions as after any other save by rename.`,
	}, x.filePutCmd(), x.fileGetCmd(), x.fileListCmd(), x.fileRemoveCmd())
}

// fileCopyResult is the answer of put and get.
type fileCopyResult struct {
	Schema int           `json:"schema"`
	Path   bytetext.Text `json:"path"`
	Local  bytetext.Text `json:"local"`
	Size   int64         `json:"size"`
}

func (x *app) printCopyResult(c *cobra.Command, drivePath, local string, size int64, outcome string) error {
	doc := fileCopyResult{admin.Schema, bytetext.Text(drivePath), bytetext.Text(local), size}
	return x.printResult(c, doc, func(w io.Writer) { fmt.Fprintf(w, "%s: %s\n", outcome, cli.Count(size, "byte")) })
}

func (x *app) filePutCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "put LOCAL PATH",
		Short: "copy a local file to the drive",
		Long: `Copy LOCAL, or standard input if LOCAL is "-", to the drive, creating missing directories.

The file appears atomically, and the command returns once it is synced. If PATH is a directory or ends with a slash,
the file goes into it. A new file gets the mode of LOCAL, limited by the directory's default ACL.`,
		Example: "  dfsctl file put letter.txt /docs/letter.txt",
		Args:    cobra.ExactArgs(2),
	}

	force := c.Flags().BoolP("force", "f", false, "replace an existing file, and keep its owner, mode and ACL")
	c.RunE = func(c *cobra.Command, args []string) error {
		local := args[0]
		src, req, err := openSource(local)
		if err != nil {
			return cli.Hint(fileError(local, err), "name one local file that you may read")
		}
		defer src.Close()

		target, err := x.locateFile(c, args[1])
		if err != nil {
			return err
		}
		if err := target.rejectLocalPath(args[1]); err != nil {
			return err
		}

		if endsWithSlash(args[1]) || target.files.isDir(c.Context(), target.path) {
			if local == "-" {
				return cli.Hint(fault.New("file put", fault.IsDir, "%q", args[1]), "add the file's name to the path")
			}
			target.path = path.Join(target.path, filepath.Base(local))
		}

		req.Path = admin.Path(target.path)
		req.Replace = *force
		size, err := copyWithProgress(c, local, src, req.Size, func(r io.Reader) error {
			return target.files.PutFile(c.Context(), req, r)
		})
		if err != nil {
			return target.addHint(c, err)
		}
		return x.printCopyResult(c, target.drivePath(), local, size, "stored "+cli.Printable(target.drivePath()))
	}
	return c
}

// openSource opens the LOCAL of put, and describes it.
func openSource(local string) (f *os.File, req admin.FileAsk, err error) {
	f = os.Stdin
	if local != "-" {
		if f, err = os.Open(local); err != nil {
			return nil, req, err
		}
	}

	info, err := f.Stat()
	if err == nil && info.IsDir() {
		err = fault.New("path", fault.IsDir, "%q", local)
	}
	if err != nil {
		f.Close()
		return nil, req, err
	}

	req = admin.FileAsk{Mode: 0o666 &^ umask, Umask: umask}
	if info.Mode().IsRegular() {
		req.Mode = info.Mode().Perm()
		req.Size = info.Size()
	}
	if runtime.GOOS == "windows" { // all its files seem writable for everybody
		req.Mode &^= umask
	}
	return f, req, nil
}

func endsWithSlash(name string) bool { return name != "" && os.IsPathSeparator(name[len(name)-1]) }

func (x *app) fileGetCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "get PATH LOCAL",
		Short: "copy a file from the drive",
		Long: `Copy a file from the drive to LOCAL, or to standard output if LOCAL is "-".

The file appears atomically, and the command returns once it is synced. If LOCAL is a directory, the file goes into
it. A new file gets the mode of PATH.`,
		Example: "  dfsctl file get /docs/letter.txt .",
		Args:    cobra.ExactArgs(2),
	}

	force := c.Flags().BoolP("force", "f", false, "replace an existing file, and keep its owner, mode and ACL")
	c.RunE = func(c *cobra.Command, args []string) error {
		local := args[1]
		if local == "" || (local == "-" && x.json) {
			return cli.Hint(fault.New("file get", fault.Invalid, "the bytes need a local file"), "name one as LOCAL")
		}

		source, err := x.locateFile(c, args[0])
		if err != nil {
			return err
		}

		kind := localType(local)
		if kind.IsDir() || endsWithSlash(local) {
			local = filepath.Join(local, path.Base(source.path))
		}
		isStream := kind&(fs.ModeCharDevice|fs.ModeNamedPipe) != 0

		var size int64
		err = source.files.GetFile(c.Context(), source.path, func(e admin.FileEntry, src io.Reader) (err error) {
			size, err = copyWithProgress(c, source.path, src, e.Size, func(r io.Reader) error {
				if isStream {
					return writeStream(c, local, r)
				}
				opts := drafts.AtomicWriteOptions{Mode: e.Mode.Perm(), Size: e.Size, Replace: *force}
				return storeLocal(c.Context(), local, r, opts)
			})
			return err
		})
		if err != nil || (isStream && !x.json) { // the stream may be the standard output
			return source.addHint(c, err)
		}
		return x.printCopyResult(c, source.drivePath(), local, size, "wrote "+cli.Printable(local))
	}
	return c
}

// localType returns the type of the LOCAL of get. A missing file counts as a regular one.
func localType(local string) fs.FileMode {
	if local == "-" {
		return fs.ModeNamedPipe
	}
	info, err := os.Stat(local)
	if err != nil {
		return 0
	}
	return info.Mode().Type()
}

// writeStream writes to a pipe or a device.
func writeStream(c *cobra.Command, local string, src io.Reader) error {
	dst := c.OutOrStdout()
	if local != "-" {
		f, err := os.OpenFile(local, os.O_WRONLY, 0)
		if err != nil {
			return fileError(local, err)
		}
		defer f.Close()
		dst = f
	}
	_, err := io.Copy(dst, src)
	return localError(local, err)
}

func storeLocal(ctx context.Context, local string, src io.Reader, opts drafts.AtomicWriteOptions) error {
	dir, err := os.OpenRoot(filepath.Dir(local))
	if err != nil {
		return cli.Hint(fileError(filepath.Dir(local), err), "name a local directory that exists")
	}
	defer dir.Close()
	_, err = drafts.Store(ctx, dir, filepath.Base(local), src, opts)
	return localError(local, err)
}

// localError is fileError for the LOCAL of get, where advice about the drive would mislead.
func localError(local string, err error) error {
	err = fileError(local, err)
	switch fault.KindOf(err) {
	case fault.NoSpace, fault.Quota, fault.ReadOnly:
		return cli.Hint(err, "name a LOCAL on a writable disk with enough free space")
	}
	return err
}
