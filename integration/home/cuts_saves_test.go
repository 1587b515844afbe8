//go:build linux

package home

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// saveSequence has the system calls with which a program changes a folder.
type saveSequence struct {
	name   string
	before treeContents
	target string // the file that the other machine saves too
	calls  []fileCall
}

var saveSequences = []saveSequence{
	{"cp", treeContents{"doc": "old"}, "doc", parseCalls("truncate doc; write doc draft; close doc")},
	{"append", treeContents{"doc": "old"}, "doc", parseCalls("extend doc; write doc draft; close doc")},
	{"vim", treeContents{"doc": "old"}, "doc",
		parseCalls("rename doc doc~; create doc; write doc draft; fsync doc; close doc; unlink doc~")},
	{"rename", treeContents{"doc": "old"}, "doc", parseCalls("create tmp; write tmp draft; close tmp; rename tmp doc")},
	{"rm", treeContents{"tree/": "", "tree/a": "old", "tree/doc": "old", "tree/z": "old"}, "tree/doc",
		parseCalls("unlink tree/a; unlink tree/doc; unlink tree/z; rmdir tree/")},
	{"sqlite", treeContents{dbName: "old"}, dbName,
		parseCalls("lock db; " + commitCalls("old", "draft") + "; close db")},
}

const dbName, dbJournal = "db", "db-journal"

// commitCalls returns the calls with which SQLite adds a row under synchronous=NORMAL. The unlink commits it.
func commitCalls(rows, row string) string {
	return fmt.Sprintf("create db-journal; write db-journal %s; fsync db-journal; write db %[1]s %s; fsync db; "+
		"close db-journal; unlink db-journal", rows, row)
}

// fileCall is a system call. The verbs truncate, extend and create open a file with O_TRUNC, O_APPEND and O_CREAT, and
// lock opens and locks it.
type fileCall struct{ verb, name, arg string }

func parseCalls(text string) (calls []fileCall) {
	for line := range strings.SplitSeq(text, ";") {
		words := strings.Fields(line)
		calls = append(calls, fileCall{words[0], words[1], strings.Join(words[2:], " ")})
	}
	return calls
}

func (c fileCall) is(verbs ...string) bool { return slices.Contains(verbs, c.verb) }

// treeContents are the contents of a tree, by path. Paths of directories end with a slash. Each word stands for
// wordBytes.
type treeContents map[string]string

const wordBytes = 3000

func encodeWords(text string) (data []byte) {
	for word := range strings.FieldsSeq(text) {
		data = fmt.Appendf(data, "%-*s", wordBytes, word)
	}
	return data
}

// decodeWords is the inverse of encodeWords. Other bytes, such as holes, become a question mark.
func decodeWords(data []byte) string {
	var words []string
	for part := range slices.Chunk(data, wordBytes) {
		word := strings.TrimRight(string(part), " ")
		if len(part) < wordBytes || slices.Contains(part, 0) {
			word = "?"
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

func (t treeContents) String() string {
	return strings.TrimPrefix(fmt.Sprintf("%q", map[string]string(t)), "map")
}

// pathsWith returns the files that contain a word.
func (t treeContents) pathsWith(word string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t)), func(p string) bool { return !strings.Contains(t[p], word) })
}

// stateAfter returns the folder that a local disk shows after the first n calls.
func (s saveSequence) stateAfter(n int) treeContents {
	t := maps.Clone(s.before)
	appendBase := treeContents{}
	for _, c := range s.calls[:n] {
		switch c.verb {
		case "create", "truncate":
			t[c.name] = ""
		case "extend":
			appendBase[c.name] = t[c.name] + " "
		case "write":
			t[c.name] = appendBase[c.name] + c.arg
		case "rename":
			t[c.arg] = t[c.name]
			delete(t, c.name)
		case "unlink", "rmdir":
			delete(t, c.name)
		}
	}
	return t
}

// savingProcess is a process that makes calls in a folder.
type savingProcess struct {
	drive Mount
	dir   string
	files map[string]File // open ones
}

// saverID is above the ids of Linux, so that no real process is taken for a savingProcess.
const saverID = 1 << 23

// runSaver runs a process, and closes the files that it leaves open.
func runSaver(m *Machine, dir string, program func(savingProcess) error) error {
	return m.Use(func(d Mount) error {
		p := savingProcess{d.AsProcess(saverID), dir, map[string]File{}}
		err := program(p)
		for _, name := range slices.Backward(slices.Sorted(maps.Keys(p.files))) {
			err = cmp.Or(err, p.files[name].close())
		}
		return err
	})
}

func (p savingProcess) runCalls(text string) error {
	for _, c := range parseCalls(text) {
		if err := p.runCall(c); err != nil {
			return fmt.Errorf("%s %s: %w", c.verb, c.name, err)
		}
	}
	return nil
}

func (p savingProcess) runCall(c fileCall) error {
	fullPath := path.Join(p.dir, c.name)
	switch c.verb {
	case "create", "truncate", "extend", "lock":
		return p.open(c, fullPath)
	case "write":
		return p.files[c.name].WriteAt(encodeWords(c.arg), 0)
	case "fsync":
		return p.files[c.name].Sync()
	case "close":
		defer delete(p.files, c.name)
		return p.files[c.name].close()
	case "rename":
		return p.drive.Rename(fullPath, path.Join(p.dir, c.arg), 0)
	case "unlink":
		return p.drive.Unlink(fullPath)
	case "mkdir":
		return p.drive.Mkdir(fullPath)
	case "rmdir":
		return p.drive.Rmdir(fullPath)
	}
	panic("unknown call " + c.verb)
}

func (p savingProcess) open(c fileCall, fullPath string) error {
	mode := vfs.OpenMode{Read: true, Write: true, Trunc: c.is("truncate"), Append: c.is("extend")}
	f, err := p.drive.openFile(fullPath, mode)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = p.drive.createFile(fullPath, mode)
	}
	if err != nil {
		return err
	}
	p.files[c.name] = f
	if c.is("lock") {
		return f.Lock()
	}
	return nil
}

// saveInPlace saves a file in place, and syncs it.
func (p savingProcess) saveInPlace(name, text string) error {
	if _, err := p.drive.Stat(path.Join(p.dir, path.Dir(name))); errors.Is(err, fs.ErrNotExist) {
		if err := p.runCalls("mkdir " + path.Dir(name)); err != nil {
			return err
		}
	}
	return p.runCalls(fmt.Sprintf("truncate %s; write %[1]s %s; fsync %[1]s; close %[1]s", name, text))
}

// readTree adds the files below the folder's subdirectory sub to t.
func (p savingProcess) readTree(sub string, t treeContents) error {
	return forEachEntry(p.drive, path.Join(p.dir, sub), func(fullPath string, st meta.Inode) error {
		name := sub + path.Base(fullPath)
		if st.Type == meta.Dir {
			t[name+"/"] = ""
			return p.readTree(name+"/", t)
		}
		data, err := p.drive.ReadFile(fullPath)
		t[name] = decodeWords(data)
		return err
	})
}

// query locks the database and returns its rows. Like SQLite, it first rolls back a journal that is not empty.
func (p savingProcess) query() (rows string, err error) {
	t := treeContents{}
	if err := cmp.Or(p.runCalls("lock db"), p.readTree("", t)); err != nil {
		return "", err
	}

	rows = t[dbJournal]
	if rows == "" {
		return t[dbName], nil
	}
	if err := p.drive.Truncate(path.Join(p.dir, dbName), len(encodeWords(rows))); err != nil {
		return "", err
	}
	return rows, p.runCalls("write db " + rows + "; fsync db; unlink db-journal")
}
