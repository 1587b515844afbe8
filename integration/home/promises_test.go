//go:build linux

package home

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/integration/promise"
	"dfs/net/memnet"
	"dfs/net/testenv"
)

var cellFilter = flag.String("cells", "", "run the cells of package promise that match this regular expression")

// sampleCells run in every tier.
var sampleCells = []string{
	"small-new,(write-through|tree),(snapshot|holder),nothing",
	"^(marker|rename|unlock|unlock-other),small-new,write-through,(mount|holder),lost-link",
	"^marker(-elsewhere)?,small-old,acquired,mount,lost-link",
	"small-old,tree,(holder|dependent),lost-link",
}

// TestWrittenDataIsSeenAsPromised runs the table of package promise. The cells of one kind of directory and one event
// share a home.
func TestWrittenDataIsSeenAsPromised(t *testing.T) {
	cells := promise.Cells(cmp.Or(*cellFilter, testenv.ByTier(strings.Join(sampleCells, "|"), "", "")))

	for _, dir := range promise.Directories {
		for _, event := range promise.Events {
			group := slices.DeleteFunc(slices.Clone(cells), func(c promise.Cell) bool {
				return c.Directory != dir || c.Event != event || c.NeedsRealMount()
			})
			if len(group) > 0 {
				t.Run(fmt.Sprint(dir, ",", event), func(t *testing.T) { runCells(t, group) })
			}
		}
	}
}

func runCells(t *testing.T, cells []promise.Cell) {
	Run(t, func(h *Home) {
		link := memnet.Link{Rate: 1000 * mbit, Delay: time.Millisecond}
		server := Hardware{Capacity: vastCapacity, Link: link}
		s := &scenario{Home: h, members: []*Machine{h.Add(server, nil)}}
		for cells[0].Event == promise.NewLeader && len(s.members) < 3 {
			s.members = append(s.members, h.Add(server, s.members[0]))
		}
		writer := h.Add(Hardware{Link: link}, s.members[0]) // it stores nothing, so unsent data is lost with it
		s.members = append(s.members, writer)
		s.awaitHealth()

		var failures []error // a home that has failed does not go on
		defer func() {
			for _, err := range failures {
				h.t.Error(err)
			}
		}()

		for _, c := range cells {
			r := cellRunner{scenario: s, cell: c, top: s.newName("/cell"), writer: writer, files: map[string]File{}}
			h.Logf("======== %v in %s", c, r.top)
			if err := r.run(); err != nil {
				h.Logf("FAILURE: %v", err)
				failures = append(failures, fmt.Errorf("-cells %v: %w", c, err))
			}
		}
	})
}

// cellRunner runs one cell. Unless the event is a late one, no time passes between the program's last call, the event,
// and the observer's first call.
type cellRunner struct {
	*scenario
	cell                     promise.Cell
	top                      string
	writer, observer, leader *Machine

	program Mount           // on the writer
	files   map[string]File // that the program has open
}

func (r *cellRunner) path(name string) string { return path.Join(r.top, name) }

func (r *cellRunner) run() error {
	r.chooseMachines()
	r.prepareDirectory()

	startedAt := time.Now()
	for _, step := range r.cell.Call.Steps() {
		if err := r.runStep(step, startedAt); err != nil {
			r.Failf("-cells %v: %v: %v", r.cell, step, err)
		}
	}
	r.Logf("the call has returned")

	r.causeEvent()
	seen, err := r.observe(r.cell.Observer)
	if err != nil {
		r.Failf("-cells %v: the observer fails: %v", r.cell, err)
	}
	r.Logf("the observer has looked")

	return errors.Join(r.cell.Check(seen), r.finish())
}

// chooseMachines makes another server than the leader the observer, if there is one.
func (r *cellRunner) chooseMachines() {
	r.observer = r.servers()[0]
	for _, m := range r.servers() {
		status, err := m.Status()
		r.Must(err)
		if status.Cluster.Leader == status.Self.ID {
			r.leader = m
		} else {
			r.observer = m
		}
	}

	// The program's files stay open during a power cut, so it cannot run inside Machine.Use. It needs a process that
	// exists, because dfs flushes large files only for a caller that it can identify.
	d := r.writer.daemon.Load()
	r.program = Mount{d.mounted, d}.AsProcess(uint32(os.Getpid()))
}

// prepareDirectory creates the cell's files, and waits until the data directory is of the wanted kind.
func (r *cellRunner) prepareDirectory() {
	dir := r.path(promise.DataDir)
	createFiles := func(d Mount) error {
		err := d.Mkdir(dir)
		for name, data := range r.cell.OldFiles() {
			err = cmp.Or(err, d.SaveFile(r.path(name), data))
		}
		return cmp.Or(err, d.SyncDir(dir))
	}
	statAll := func(d Mount, dir string) error {
		return forEachEntry(d, dir, func(string, meta.Inode) error { return nil })
	}

	r.Must(r.observer.Use(func(d Mount) error {
		return cmp.Or(d.Mkdir(r.top), d.SaveFile(r.path(promise.OuterLock), nil))
	}))
	r.Must(statAll(r.program, r.top))
	if r.cell.Directory == promise.New {
		r.Must(createFiles(r.program))
	} else {
		r.Must(r.observer.Use(createFiles))
		r.Must(statAll(r.program, dir))
		r.Must(r.observer.Use(func(d Mount) error { return statAll(d, dir) })) // its kernel caches the old state
	}
	if r.cell.Directory == promise.WriteBackTree {
		setLayout(r.observer, dir, "commit=writeback")
	}

	r.Await("the directory is "+string(r.cell.Directory), func() error {
		if kind := r.probeKind(dir); kind != r.cell.Directory {
			return fmt.Errorf("it is %s", kind)
		}
		return r.program.SyncDir(dir)
	})
}

// probeKind finds out how the writer treats a directory. Unless that should stay write-through, it changes names there,
// which also makes the writer acquire it. A call that takes no time has returned early.
func (r *cellRunner) probeKind(dir string) promise.Directory {
	if r.cell.Directory == promise.WriteThrough {
		st, err := r.program.Stat(dir)
		r.Must(err)
		if st.DelegatedTo != 0 {
			return promise.Acquired
		}
		return promise.WriteThrough
	}

	isEarly := func(call func() error) bool {
		start := time.Now()
		r.Must(call())
		return time.Since(start) == 0
	}
	probe := path.Join(dir, "probe")
	createsEarly := isEarly(func() error { return r.program.Create(probe, func(File) error { return nil }) })
	removesEarly := isEarly(func() error { return r.program.Unlink(probe) })

	switch {
	case createsEarly && r.cell.Directory == promise.New:
		return promise.New
	case createsEarly:
		return promise.WriteBackTree
	case removesEarly:
		return promise.Acquired
	}
	return promise.WriteThrough
}

func (r *cellRunner) runStep(step promise.Step, startedAt time.Time) (err error) {
	name := r.path(step.Path)
	f, isOpen := r.files[name]
	if !isOpen && (step.Verb == "open" || step.Verb == "lock") {
		mode := vfs.OpenMode{Read: true, Write: true}
		if step.Verb == "open" && r.cell.Write.Creates() {
			f, err = r.program.createFile(name, mode)
		} else {
			f, err = r.program.openFile(name, mode)
		}
		if err != nil {
			return err
		}
		r.files[name] = f
	}
	lockByte := func(off uint64, exclusive bool) error {
		l := f.rangeLock(off, off+1, exclusive)
		l.PID = r.program.processID()
		return f.SetLock(l, true)
	}

	switch step.Verb {
	case "open":
		return nil
	case "write":
		return f.WriteAt(r.cell.Write.Data(), 0)
	case "fsync":
		return f.Sync()
	case "close":
		delete(r.files, name)
		return f.close()
	case "rename":
		return r.program.Rename(r.path(promise.File), name, 0)
	case "create":
		return r.program.Create(name, func(File) error { return nil })
	case "mkdir":
		return r.program.Mkdir(name)
	case "unlink":
		return r.program.Unlink(name)
	case "lock":
		return lockByte(0, true)
	case "lock-more":
		return lockByte(2, true)
	case "downgrade":
		return lockByte(0, false)
	case "unlock":
		return f.Unlock(f.rangeLock(0, 3, false))
	case "succeed": // homes have no sidecar, which makes this request before it reports a success
		return r.writer.Ctl(func(ctx context.Context, n *node.Node) error {
			return n.CachePinService.Mounted.LogWriteBack(ctx, time.Since(startedAt), nil)
		})
	}
	return errors.New("unknown step")
}

func (r *cellRunner) causeEvent() {
	switch r.cell.Event {
	case promise.LostLink:
		r.writer.SetSide(1)
	case promise.LateLostLink:
		time.Sleep(promise.LateDelay)
		r.writer.SetSide(1)
	case promise.NewLeader:
		r.leader.SetSide(1)
	case promise.PowerCut:
		r.CutPower(r.members...)
		startAndAwaitReady(r.Home, r.members...)
	}
}

func (r *cellRunner) observe(observer promise.Observer) (seen promise.Observation, err error) {
	top := r.top
	if observer == promise.Snapshot {
		taken := mustCtl(r.observer, func(ctx context.Context, n *node.Node) (admin.SnapshotTaken, error) {
			return n.CreateSnapshot(ctx, r.top, "now", false)
		})
		seen.Warned = slices.Contains(taken.Missed, r.writer.Name)
		top = r.path(".snapshots/now")
	}

	read := func(d Mount) (err error) {
		_, markerErr := d.Stat(path.Join(top, r.cell.Call.MarkerPath()))
		seen.HasMarker = markerErr == nil
		seen.Data, err = d.ReadFile(path.Join(top, r.cell.Call.ObservedPath()))
		seen.Exists = err == nil
		return cmp.Or(ignoreMissing(err), ignoreMissing(markerErr))
	}
	err = r.observer.Use(func(d Mount) error {
		if observer != promise.NextHolder {
			return read(d)
		}
		return ignoreMissing(d.Open(r.path(r.cell.Call.ReleasedLock()), func(f File) error {
			return cmp.Or(f.LockShared(), read(d))
		}))
	})
	return seen, err
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// finish ends the event and the program. Data that the observer has missed must arrive now, unless the power has failed
// or the program is told that it has lost its locks.
func (r *cellRunner) finish() error {
	if r.cell.Event != promise.Nothing {
		r.writer.SetSide(0)
		r.leader.SetSide(0)
		r.awaitHealth()
	}
	if r.cell.Event == promise.PowerCut {
		return nil
	}

	var closeErr error
	for _, f := range r.files {
		closeErr = cmp.Or(closeErr, f.close())
	}
	if closeErr != nil && r.cell.MayLoseLocks() {
		return nil
	}

	seen, err := r.observe(promise.OtherMount)
	return cmp.Or(closeErr, err, r.cell.CheckEnd(seen))
}
