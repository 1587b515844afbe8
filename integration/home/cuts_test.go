//go:build linux

package home

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/fs/meta"
	"dfs/net/testenv"
)

var cutFilter = flag.String("cuts", "", "play the cuts whose names match this regular expression, in any tier")

// linkCut is one way in which a laptop loses its link during a save.
type linkCut struct {
	saveSequence
	folder       string
	moment       string
	callIndex    int // the index of the call
	serverAction string
	returnMode   string
}

const (
	// Folders.
	newFolder      = "new"      // the laptop has made it
	oldFolder      = "old"      // the server has made it and its files
	acquiredFolder = "acquired" // an old one in which the laptop has just been busy
	editedFolder   = "edited"   // an acquired one whose files the laptop has written last
	cachedFolder   = "cached"   // an acquired one with commit=writeback

	// Moments of the cut.
	beforeCall = "before" // the earlier calls have had time to reach the server
	duringCall = "during" // the first request of the call has arrived, but not its answer
	afterCall  = "after"

	// The server, meanwhile.
	serverIdles    = "idles"
	serverReads    = "reads"
	serverSaves    = "saves"    // in place, or with a transaction
	serverReplaces = "replaces" // with a rename

	// The laptop's return.
	backSoon    = "soon"    // while its call still waits
	backLate    = "late"    // after its program has ended
	backStopped = "stopped" // after that, and a clean stop
)

func (c linkCut) String() string {
	call := c.calls[c.callIndex]
	return fmt.Sprintf("%s,%s,%s-%s-%s,%s,%s",
		c.name, c.folder, c.moment, call.verb, path.Base(call.name), c.serverAction, c.returnMode)
}

// sampleCuts are played in every tier. Together they need each rule of the queue of delegated changes.
var sampleCuts = []string{
	"cp,old,before-truncate-doc,reads,late",
	"cp,edited,before-truncate-doc,reads,late",
	"cp,edited,before-truncate-doc,reads,stopped",
	"cp,edited,before-truncate-doc,idles,soon",
	"cp,edited,during-truncate-doc,reads,late",
	"cp,edited,after-write-doc,replaces,late",
	"append,old,after-write-doc,saves,late",
	"vim,new,before-rename-doc,saves,late",
	"vim,new,before-rename-doc,saves,stopped",
	"rename,edited,before-rename-tmp,reads,late",
	"rm,acquired,before-unlink-a,idles,soon",
	"rm,acquired,before-unlink-a,saves,stopped",
	"sqlite,new,before-create-db-journal,saves,late",
	"sqlite,new,before-create-db-journal,saves,soon",
	"sqlite,new,before-unlink-db-journal,reads,late",
	"sqlite,acquired,before-unlink-db-journal,reads,late",
	"cp,cached,after-close-doc,saves,late",
	"rename,cached,before-rename-tmp,reads,late",
	"sqlite,cached,before-unlink-db-journal,reads,late",
}

// cutsOf returns the cuts of a save in a folder that this run plays.
func cutsOf(s saveSequence, folder string) (cuts []linkCut) {
	for callIndex := range s.calls {
		for _, moment := range []string{beforeCall, duringCall, afterCall} {
			for _, action := range []string{serverIdles, serverReads, serverSaves, serverReplaces} {
				for _, returnMode := range []string{backSoon, backLate, backStopped} {
					cuts = append(cuts, linkCut{s, folder, moment, callIndex, action, returnMode})
				}
			}
		}
	}

	wanted := regexp.MustCompile(*cutFilter)
	return slices.DeleteFunc(cuts, func(c linkCut) bool {
		switch {
		case c.target == dbName && c.serverAction == serverReplaces:
			return true
		case *cutFilter != "":
			return !wanted.MatchString(c.String())
		}
		basic := folder != editedFolder && c.moment != duringCall && c.serverAction != serverReplaces &&
			c.returnMode != backSoon
		return !slices.Contains(sampleCuts, c.String()) && !testenv.ByTier(false, basic, true)
	})
}

// TestLinkLossDuringSavesKeepsFilesConsistent cuts a laptop's link at each call of each save. The cuts of one save in
// one kind of folder share a home.
func TestLinkLossDuringSavesKeepsFilesConsistent(t *testing.T) {
	for _, s := range saveSequences {
		for _, folder := range []string{newFolder, oldFolder, acquiredFolder, editedFolder, cachedFolder} {
			if cuts := cutsOf(s, folder); len(cuts) > 0 {
				t.Run(s.name+","+folder, func(t *testing.T) { runCuts(t, cuts) })
			}
		}
	}
}

func runCuts(t *testing.T, cuts []linkCut) {
	Run(t, func(h *Home) {
		serverSpec := serverHardware
		serverSpec.Capacity = vastCapacity
		server := h.Add(serverSpec, nil)
		laptop := h.Add(Hardware{Link: serverHardware.Link}, server)
		s := &scenario{Home: h, members: []*Machine{server, laptop}}
		s.awaitHealth()

		var failures []error // a home that has failed does not go on
		defer func() {
			for _, err := range failures {
				h.t.Error(err)
			}
		}()

		for _, c := range cuts {
			r := cutRunner{
				scenario:   s,
				server:     server,
				laptop:     laptop,
				cutOutcome: cutOutcome{linkCut: c, dir: s.newName("/cut")},
			}
			h.Logf("======== %v in %s", c, r.dir)
			r.run()
			if err := r.check(); err != nil {
				h.Logf("FAILURE: %v", err)
				failures = append(failures, fmt.Errorf("-cuts %v: %w (%d calls succeeded; seen %v; end %v)",
					c, err, r.succeeded, r.serverView, r.finalTree))
			}
		}
	})
}

// cutRunner runs a cut, and records its outcome.
type cutRunner struct {
	cutOutcome
	scenario       *scenario
	server, laptop *Machine
	startedAt      time.Time
	linkIsBack     atomic.Bool
}

const (
	sentWithin  = 1500 * time.Millisecond // "about a second" of docs/files.md
	shortestCut = 8 * time.Second         // ends a session, but fails no call
)

func (r *cutRunner) run() {
	r.startedAt = time.Now()
	r.prepare()

	linkLost := make(chan struct{})
	var program sync.WaitGroup
	program.Go(func() {
		r.saveOnLaptop(sync.OnceFunc(func() {
			r.laptop.SetSide(1)
			close(linkLost)
		}))
	})

	<-linkLost
	minimumWait := time.After(shortestCut)
	r.scenario.Must(runSaver(r.server, r.dir, r.useServer))
	<-minimumWait
	if r.returnMode != backSoon {
		program.Wait()
	}
	if r.returnMode == backStopped {
		r.laptop.Stop()
		r.laptop.Start()
	}

	r.linkIsBack.Store(true)
	r.laptop.SetSide(0)
	program.Wait()
	r.scenario.awaitHealth()
	r.recordOutcome()
}

// prepare makes the folder, and checks that it is of the wanted kind.
func (r *cutRunner) prepare() {
	writeOldFiles := func(s savingProcess) (err error) {
		for _, name := range r.before.pathsWith("old") {
			err = cmp.Or(err, s.saveInPlace(name, r.before[name]))
		}
		return err
	}

	if r.folder == newFolder {
		r.scenario.Must(r.laptop.Use(func(d Mount) error { return d.Mkdir(r.dir) }))
	} else {
		r.scenario.Must(r.server.Use(func(d Mount) error { return d.Mkdir(r.dir) }))
		r.scenario.Must(runSaver(r.server, r.dir, writeOldFiles))
		r.readFolder(r.laptop)
	}
	if r.folder == cachedFolder {
		setLayout(r.server, r.dir, "commit=writeback")
	}
	if r.folder == newFolder || r.folder == editedFolder {
		r.scenario.Must(runSaver(r.laptop, r.dir, writeOldFiles))
	}

	r.scenario.Await("the folder is "+r.folder, func() error {
		return runSaver(r.laptop, r.dir, func(s savingProcess) error {
			if r.folder != newFolder && r.folder != oldFolder {
				r.scenario.Must(s.runCalls("mkdir a; rename a b; rename b c"))
				time.Sleep(sentWithin)
				r.scenario.Must(s.runCalls("rmdir c")) // the first change under a delegation needs the log
			}
			r.scenario.Must(s.drive.SyncDir(r.dir))
			return s.drive.withInode(path.Join(r.dir, r.target), func(ino meta.Ino) error {
				st, err := s.drive.daemon.fs.Getattr(s.drive.ctx, ino)
				return cmp.Or(err, errUnless((st.Inode.DelegatedTo == 0) == (r.folder == oldFolder)))
			})
		})
	})
}

// saveOnLaptop makes the calls until one fails.
func (r *cutRunner) saveOnLaptop(cutLink func()) {
	defer cutLink()
	err := runSaver(r.laptop, r.dir, func(s savingProcess) error {
		for i, c := range r.calls {
			switch {
			case i == r.callIndex && r.moment == beforeCall:
				time.Sleep(sentWithin)
				cutLink()
			case i == r.callIndex && r.moment == duringCall:
				time.AfterFunc(3*serverHardware.Link.Delay, cutLink)
			}
			err := s.runCall(c)
			r.scenario.Logf("    %s: %s %s: %v", r.laptop, c.verb, c.name, err)
			if err != nil {
				return err
			}
			r.succeeded++
			if !r.linkIsBack.Load() {
				r.succeededDuringCut++
			}
			if i == r.callIndex {
				cutLink()
			}
			if c.is("lock") && r.linkIsBack.Load() && r.serverAction == serverSaves {
				return errors.New("the calls do not fit the new rows")
			}
		}
		return nil
	})
	r.scenario.Logf("    %s: the program has ended: %v", r.laptop, err)
}

func (r *cutRunner) useServer(s savingProcess) (err error) {
	if r.serverAction == serverIdles {
		return nil
	}
	time.Sleep(time.Second) // the last packets arrive
	r.serverView, err = r.readContents(s)
	r.scenario.Logf("    %s: sees %v, and %s", r.server, r.serverView, r.serverAction)
	switch {
	case err != nil || r.serverAction == serverReads:
		return err
	case r.target == dbName:
		return s.runCalls(commitCalls(r.serverView[dbName], "theirs"))
	case r.serverAction == serverSaves:
		return s.saveInPlace(r.target, "theirs")
	}
	return cmp.Or(s.saveInPlace(r.target+".new", "theirs"), s.runCall(fileCall{"rename", r.target + ".new", r.target}))
}

// readContents returns the files of the folder, or the rows of its database.
func (r *cutRunner) readContents(s savingProcess) (t treeContents, err error) {
	t = treeContents{}
	if r.target == dbName {
		t[dbName], err = s.query()
		return t, err
	}
	return t, s.readTree("", t)
}

func (r *cutRunner) readFolder(m *Machine) treeContents {
	t := treeContents{}
	r.scenario.Must(runSaver(m, r.dir, func(s savingProcess) error { return s.readTree("", t) }))
	return t
}

// recordOutcome records the end, and empties lost+found for the next cut.
func (r *cutRunner) recordOutcome() {
	time.Sleep(sentWithin)
	if onLaptop, onServer := r.readFolder(r.laptop), r.readFolder(r.server); onLaptop.String() != onServer.String() {
		r.scenario.Failf("-cuts %v: the laptop shows %v, and the server %v", r.linkCut, onLaptop, onServer)
	}

	r.scenario.Must(runSaver(r.server, r.dir, func(s savingProcess) (err error) {
		r.finalTree, err = r.readContents(s)
		return err
	}))

	r.lostAndFound = treeContents{}
	r.scenario.Must(runSaver(r.server, lostFound, func(s savingProcess) error {
		if _, err := s.drive.Stat(lostFound); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return cmp.Or(s.readTree("", r.lostAndFound), removeBelow(s.drive, lostFound))
	}))

	eventLog := mustCtl(r.laptop, func(ctx context.Context, n *node.Node) (admin.Events, error) {
		return n.Events(ctx, 0)
	})
	for _, e := range eventLog.Events {
		if e.Time.After(r.startedAt) {
			r.events += fmt.Sprintln(e.Text, e.With)
		}
	}
}
