package filepage

import (
	"archive/zip"
	"bufio"
	"cmp"
	"compress/flate"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"net/http"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/cmd/internal/cli"
	"dfs/net/cluster"
)

const (
	zipsMax         = 8
	zipNamesMax     = 500_000   // names; the directory of an archive stays in memory until its end
	zipPathBytesMax = 128 << 20 // bytes in these names
	zipChunk        = 256 << 10
	omittedListName = "NOT IN THIS ARCHIVE.txt" // lies beside the folder, so no file of the user has its path
)

var errSpecial = errors.New("a symbolic link or a special file")

// sendZip sends a folder as an archive, or those of its paths that the parameters "only" name. It does not compress,
// because most large files are compressed already.
func (pr *pageRequest) sendZip() error {
	dir, err := pr.openDir(pr.name)
	if err != nil {
		return err
	}
	dir.Close()

	var names []string
	for _, only := range pr.r.URL.Query()["only"] {
		name := MatchSpelling(pr.Root, path.Join(pr.name, CleanRelative(only)))
		if err := pr.checkInScope(path.Dir(name)); err != nil {
			return err
		}
		names = append(names, name)
	}

	select {
	case pr.zipSlots <- struct{}{}:
		defer func() { <-pr.zipSlots }()
	default:
		http.Error(pr.w, "too many folders are being downloaded; try again later", http.StatusTooManyRequests)
		return nil
	}

	top := path.Base(CleanRelative(pr.Title + "/" + pr.name))
	if top == "." {
		top = "files"
	}
	SetFileHeaders(pr.w, "application/zip", "attachment", top+".zip")
	if pr.r.Method == http.MethodHead {
		return nil
	}

	out := bufio.NewWriterSize(pr.w, zipChunk)
	archive := zipStream{req: pr, writer: zip.NewWriter(out), topName: top, buffer: make([]byte, zipChunk)}
	// Readers that stream cannot find the end of a stored file whose size follows it.
	storeOnlyWriter, _ := flate.NewWriter(nil, flate.NoCompression)
	archive.writer.RegisterCompressor(zip.Deflate, func(w io.Writer) (io.WriteCloser, error) {
		storeOnlyWriter.Reset(w)
		return storeOnlyWriter, nil
	})

	if archive.write(dropNestedNames(names)) != nil || out.Flush() != nil {
		panic(http.ErrAbortHandler) // so that the browser does not take a part for the whole
	}
	return nil
}

// dropNestedNames leaves out the names that repeat another one or lie below it. A short request could otherwise
// multiply a small folder until the archive's directory fills the memory.
func dropNestedNames(names []string) (kept []string) {
	key := func(name string) string { return strings.TrimPrefix(name+"/", "./") }
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(key(a), key(b)) })
	for _, name := range names {
		if kept == nil || !strings.HasPrefix(key(name), key(kept[len(kept)-1])) {
			kept = append(kept, name)
		}
	}
	return kept
}

// zipStream is a zip file that is being sent.
type zipStream struct {
	req         *pageRequest
	rootDir     *os.File // the folder of req.Root, where the way to each file begins
	writer      *zip.Writer
	topName     string // the name of the request's folder in it
	buffer      []byte
	nameCount   int
	pathBytes   int             // of all names so far
	omittedList strings.Builder // a line for each name that is left out
}

func (s *zipStream) write(names []string) (err error) {
	s.rootDir, err = s.req.Root.OpenFile(".", locateOnly, 0)
	if err != nil {
		return err
	}
	defer s.rootDir.Close()

	if names == nil {
		err = s.addBelow(s.req.name)
	}
	for i := 0; i < len(names) && err == nil; i++ {
		err = s.add(names[i], false)
	}
	if err == nil && s.omittedList.Len() > 0 {
		var w io.Writer
		if w, err = s.writer.CreateHeader(&zip.FileHeader{Name: omittedListName, Modified: time.Now()}); err == nil {
			_, err = io.WriteString(w, s.omittedList.String())
		}
	}
	if err != nil {
		return err
	}
	return s.writer.Close()
}

// add adds a file or a tree. It notes the names that it may not read, and those that are no files. listedAsFile
// saves a look at the name, unless it has changed since.
func (s *zipStream) add(name string, listedAsFile bool) error {
	if base := path.Base(name); s.req.hidesName(base) || cluster.IsStaged(base) {
		return nil
	}

	s.nameCount++
	s.pathBytes += len(name)
	if s.nameCount > zipNamesMax || s.pathBytes > zipPathBytesMax {
		return errors.New("too many names")
	}

	if listedAsFile {
		if f, info, err := s.req.checkOpenedFile(openPlainFrom(s.rootDir, name, readFlag)); err == nil {
			return cmp.Or(s.copyFile(name, f, info), s.req.r.Context().Err())
		}
	}

	info, err := Lstat(s.req.Root, name)
	if err == nil && info.IsDir() {
		if _, err = s.create(name+"/", info); err == nil {
			err = s.addBelow(name)
		}
		if !errors.Is(err, fs.ErrPermission) && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}

	if err == nil && !info.Mode().IsRegular() {
		target, statErr := s.req.Root.Stat(name)
		statErr = cmp.Or(s.req.checkInScope(name), statErr)
		unlisted := errors.Is(statErr, fs.ErrPermission) || errors.Is(statErr, fs.ErrNotExist) ||
			(statErr == nil && !target.IsDir() && !target.Mode().IsRegular())
		if unlisted && s.req.ReadOnly { // a guest learns no names that the lists hide
			return nil
		}
		if statErr != nil || !target.Mode().IsRegular() {
			err = errSpecial
		}
	}

	if err == nil {
		err = s.addFile(name)
	}
	if err == errSpecial || errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist) {
		fmt.Fprintf(&s.omittedList, "%s: %s\r\n", cli.Printable(s.pathOf(name)), ErrorText(err))
		err = nil
	}
	return cmp.Or(err, s.req.r.Context().Err())
}

func (s *zipStream) addBelow(dir string) error {
	root, err := s.req.openDir(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	var addErr error
	err = readNames(root, func(base string, kind fs.FileMode) bool {
		addErr = s.add(path.Join(dir, base), kind.IsRegular())
		return addErr == nil
	})
	return cmp.Or(addErr, err)
}

func (s *zipStream) addFile(name string) error {
	f, info, err := s.req.openFile(name)
	if err != nil {
		return err
	}
	return s.copyFile(name, f, info)
}

// copyFile adds an open file, and closes it.
func (s *zipStream) copyFile(name string, f *os.File, info fs.FileInfo) error {
	defer f.Close()
	if info.Size() > zipChunk {
		adviseSequential(f)
	}

	w, err := s.create(name, info)
	var sent int64
	if err == nil {
		sent, err = io.CopyBuffer(w, io.LimitReader(f, info.Size()), s.buffer)
	}
	if err == nil && sent < info.Size() {
		err = io.ErrUnexpectedEOF // the file has shrunk, so the archive would have only a part of it
	}
	if err != nil {
		return errors.New(ErrorText(err)) // without its kind, because a file that has begun cannot be left out
	}
	return nil
}

// pathOf returns the path of a name in the archive. On Windows, a backslash could lead out of the unpacked folder.
func (s *zipStream) pathOf(name string) string {
	return strings.ReplaceAll(s.topName+"/"+strings.TrimPrefix(name, s.req.name+"/"), `\`, "%5C")
}

func (s *zipStream) create(name string, info fs.FileInfo) (io.Writer, error) {
	h := &zip.FileHeader{Name: s.pathOf(name), Modified: info.ModTime()}
	h.SetMode(info.Mode() & (fs.ModeDir | fs.ModePerm))
	if !info.IsDir() {
		h.Method = zip.Deflate
	}
	if info.IsDir() || !needsZip64(info.Size()) {
		return s.writer.CreateHeader(h)
	}
	// This field tells readers that stream that the sizes after the file have 64 bits. Package zip writes it only into
	// the directory at the end, which must not have it twice.
	zip64 := [20]byte{0: 1, 2: 16} // its id, its length, and two sizes that are not known yet
	h.Extra = zip64[:]
	w, err := s.writer.CreateHeader(h)
	h.Extra = h.Extra[len(zip64):]
	return w, err
}

// needsZip64 reports whether package zip will write the sizes of a file with 64 bits.
func needsZip64(size int64) bool { return deflatedSize(size) >= math.MaxUint32 }

// deflatedSize returns the size after flate.NoCompression, which gives each block a header, and ends with an empty one.
func deflatedSize(size int64) int64 {
	const block, header = math.MaxUint16, 5
	return size + (size+block-1)/block*header + lastBlockSize()
}

// lastBlockSize returns the size of that empty block, which depends on the version of Go.
var lastBlockSize = sync.OnceValue(func() int64 {
	var out strings.Builder
	w, _ := flate.NewWriter(&out, flate.NoCompression)
	w.Close()
	return int64(out.Len())
})
