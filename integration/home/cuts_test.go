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
	folder    string
	moment    string
	at        int // the index of the call
	meanwhile string
	back      string
}

const (
	// Folders.
	newFolder      = "new"      // the laptop has made it
	oldFolder      = "old"      // the server has made it and its files
	acquiredFolder = "acquired" // an old one in which the laptop has just been busy
	editedFolder   = "edited"   // an acquired one whose files the laptop has written last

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
	at := c.calls[c.at]
	return fmt.Sprintf("%s,%s,%s-%s-%s,%s,%s",
		c.name, c.folder, c.moment, at.verb, path.Base(at.name), c.meanwhile, c.back)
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
}

// cutsOf returns the cuts of a save in a folder that this run plays.
func cutsOf(s saveSequence, folder string) (all []linkCut) {
	for at := range s.calls {
		for _, moment := range []string{beforeCall, duringCall, afterCall} {
			for _, meanwhile := range []string{serverIdles, serverReads, serverSaves, serverReplaces} {
				for _, back := range []string{backSoon, backLate, backStopped} {
					all = append(all, linkCut{s, folder, moment, at, meanwhile, back})
				}
			}
		}
	}

	wanted := regexp.MustCompile(*cutFilter)
	return slices.DeleteFunc(all, func(c linkCut) bool {
		switch {
		case c.target == dbName && c.meanwhile == serverReplaces:
			return true
		case *cutFilter != "":
			return !wanted.MatchString(c.String())
		}
		basic := folder != editedFolder && c.moment != duringCall && c.meanwhile != serverReplaces &&
			c.back != backSoon
		return !slices.Contains(sampleCuts, c.String()) && !testenv.ByTier(false, basic, true)
	})
}

// TestLinkLossDuringSavesKeepsFilesConsistent cuts a laptop's link at each call of each save. The cuts of one save in
// one kind of folder share a home.
func TestLinkLossDuringSavesKeepsFilesConsistent(t *testing.T) {
	for _, s := range saveSequences {
		for _, folder := range []string{newFolder, oldFolder, acquiredFolder, editedFolder} {
			if cuts := cutsOf(s, folder); len(cuts) > 0 {
				t.Run(s.name+","+folder, func(t *testing.T) { runCuts(t, cuts) })
			}
		}
	}
}

func runCuts(t *testing.T, cuts []linkCut) {
	Run(t, func(h *Home) {
		big := serverHardware
		big.Capacity = vastCapacity
		a := h.Add(big, nil)
		b := h.Add(Hardware{Link: serverHardware.Link}, a)
		s := &scenario{Home: h, members: []*Machine{a, b}}
		s.awaitHealth()

		var failures []error // a home that has failed does not go on
		defer func() {
			for _, err := range failures {
				h.t.Error(err)
			}
		}()

		for _, c := range cuts {
			p := cutRunner{s: s, server: a, laptop: b, cutOutcome: cutOutcome{linkCut: c, dir: s.newName("/cut")}}
			h.Logf("======== %v in %s", c, p.dir)
			p.run()
			if err := p.judge(); err != nil {
				h.Logf("FAILURE: %v", err)
				failures = append(failures, fmt.Errorf("-cuts %v: %w (%d calls succeeded; seen %v; end %v)",
					c, err, p.succeeded, p.seen, p.end))
			}
		}
	})
}

// cutRunner runs a cut, and records its outcome.
type cutRunner struct {
	cutOutcome
	s              *scenario
	server, laptop *Machine
	began          time.Time
	returned       atomic.Bool
}

const (
	sentWithin  = 1500 * time.Millisecond // "about a second" of docs/files.md
	shortestCut = 8 * time.Second         // ends a session, but fails no call
)

func (p *cutRunner) run() {
	p.began = time.Now()
	p.prepare()

	gone := make(chan struct{})
	var program sync.WaitGroup
	program.Go(func() {
		p.saveOnLaptop(sync.OnceFunc(func() {
			p.laptop.Move(1)
			close(gone)
		}))
	})

	<-gone
	earliest := time.After(shortestCut)
	p.s.Must(runSaver(p.server, p.dir, p.useServer))
	<-earliest
	if p.back != backSoon {
		program.Wait()
	}
	if p.back == backStopped {
		p.laptop.Stop()
		p.laptop.Start()
	}

	p.returned.Store(true)
	p.laptop.Move(0)
	program.Wait()
	p.s.awaitHealth()
	p.recordOutcome()
}

// prepare makes the folder, and checks that it is of the wanted kind.
func (p *cutRunner) prepare() {
	fill := func(s savingProcess) (err error) {
		for _, name := range p.before.pathsWith("old") {
			err = cmp.Or(err, s.saveInPlace(name, p.before[name]))
		}
		return err
	}

	if p.folder == newFolder {
		p.s.Must(p.laptop.Use(func(d Mount) error { return d.Mkdir(p.dir) }))
	} else {
		p.s.Must(p.server.Use(func(d Mount) error { return d.Mkdir(p.dir) }))
		p.s.Must(runSaver(p.server, p.dir, fill))
		p.readFolder(p.laptop)
	}
	if p.folder == newFolder || p.folder == editedFolder {
		p.s.Must(runSaver(p.laptop, p.dir, fill))
	}

	p.s.Await("the folder is "+p.folder, func() error {
		return runSaver(p.laptop, p.dir, func(s savingProcess) error {
			if p.folder == acquiredFolder || p.folder == editedFolder {
				p.s.Must(s.runCalls("mkdir a; rename a b; rename b c"))
				time.Sleep(sentWithin)
				p.s.Must(s.runCalls("rmdir c")) // the first change under a delegation needs the log
			}
			p.s.Must(s.drive.SyncDir(p.dir))
			return s.drive.withInode(path.Join(p.dir, p.target), func(ino meta.Ino) error {
				st, err := s.drive.d.fs.Getattr(s.drive.ctx, ino)
				return cmp.Or(err, errUnless((st.Inode.DelegatedTo == 0) == (p.folder == oldFolder)))
			})
		})
	})
}

// saveOnLaptop makes the calls until one fails.
func (p *cutRunner) saveOnLaptop(cutLink func()) {
	defer cutLink()
	err := runSaver(p.laptop, p.dir, func(s savingProcess) error {
		for i, c := range p.calls {
			switch {
			case i == p.at && p.moment == beforeCall:
				time.Sleep(sentWithin)
				cutLink()
			case i == p.at && p.moment == duringCall:
				time.AfterFunc(3*serverHardware.Link.Delay, cutLink)
			}
			err := s.runCall(c)
			p.s.Logf("    %s: %s %s: %v", p.laptop, c.verb, c.name, err)
			if err != nil {
				return err
			}
			p.succeeded++
			if !p.returned.Load() {
				p.early++
			}
			if i == p.at {
				cutLink()
			}
			if c.is("lock") && p.returned.Load() && p.meanwhile == serverSaves {
				return errors.New("the calls do not fit the new rows")
			}
		}
		return nil
	})
	p.s.Logf("    %s: the program has ended: %v", p.laptop, err)
}

func (p *cutRunner) useServer(s savingProcess) (err error) {
	if p.meanwhile == serverIdles {
		return nil
	}
	time.Sleep(time.Second) // the last packets arrive
	p.seen, err = p.readContents(s)
	p.s.Logf("    %s: sees %v, and %s", p.server, p.seen, p.meanwhile)
	switch {
	case err != nil || p.meanwhile == serverReads:
		return err
	case p.target == dbName:
		return s.runCalls(commitCalls(p.seen[dbName], "theirs"))
	case p.meanwhile == serverSaves:
		return s.saveInPlace(p.target, "theirs")
	}
	return cmp.Or(s.saveInPlace(p.target+".new", "theirs"), s.runCall(fileCall{"rename", p.target + ".new", p.target}))
}

// readContents returns the files of the folder, or the rows of its database.
func (p *cutRunner) readContents(s savingProcess) (t treeContents, err error) {
	t = treeContents{}
	if p.target == dbName {
		t[dbName], err = s.query()
		return t, err
	}
	return t, s.readTree("", t)
}

func (p *cutRunner) readFolder(m *Machine) treeContents {
	t := treeContents{}
	p.s.Must(runSaver(m, p.dir, func(s savingProcess) error { return s.readTree("", t) }))
	return t
}

// recordOutcome records the end, and empties lost+found for the next cut.
func (p *cutRunner) recordOutcome() {
	time.Sleep(sentWithin)
	if here, there := p.readFolder(p.laptop), p.readFolder(p.server); here.String() != there.String() {
		p.s.Failf("-cuts %v: the laptop shows %v, and the server %v", p.linkCut, here, there)
	}

	p.s.Must(runSaver(p.server, p.dir, func(s savingProcess) (err error) {
		p.end, err = p.readContents(s)
		return err
	}))

	p.lostAndFound = treeContents{}
	p.s.Must(runSaver(p.server, lostFound, func(s savingProcess) error {
		if _, err := s.drive.Stat(lostFound); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return cmp.Or(s.readTree("", p.lostAndFound), removeBelow(s.drive, lostFound))
	}))

	doc := mustCtl(p.laptop, func(ctx context.Context, n *node.Node) (admin.Events, error) { return n.Events(ctx, 0) })
	for _, e := range doc.Events {
		if e.Time.After(p.began) {
			p.events += fmt.Sprintln(e.Text, e.With)
		}
	}
}
