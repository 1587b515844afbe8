// Package winfsp mounts a drive on Windows through WinFsp. It is the only package that imports cgofuse. The logic of
// the file system is in fs/vfs. It converts paths to the inodes of vfs.FS, names to names that Windows accepts, and
// failures to error numbers.
//
// WinFsp speaks FUSE 2.8: every request names a path, and open files have a number. Each request resolves its path
// anew, name by name, through look-ups that are answered on this machine and are never stale. Between requests the
// package only remembers open files. A path of five names costs five look-ups.
//
// Windows ignores case. If a name does not exist as asked, the package looks for another spelling of it
// (vfs.FS.LookupSpelling, one more look-up). A new file keeps the spelling that the program gave. Other systems can
// create several spellings of a name in one directory; each of them is found by its exact spelling.
//
// Names that Windows does not allow are shown with characters of Unicode's private use area, as WinFsp itself, Cygwin
// and WSL do; see names.go.
//
// The Windows kernel caches nothing (FileInfoTimeout=0), so there is nothing to invalidate. There is no promise of
// coherence either: programs and Explorer have caches of their own. They get notifications about changes by others, as
// far as possible (notify.go).
//
// On Linux this package can be mounted through libfuse 3, with cgo and the build tag fuse3. The tests do that. There
// names are bytes and case matters, unless Options.Windows is set.
//
// DESIGN.md lists facts from WinFsp's source, and the decisions.
package winfsp
