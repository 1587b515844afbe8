//go:build linux

package fuse

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/mount"
	"dfs/fs/mount/echo"
	"dfs/fs/mount/holder"
	"dfs/fs/mount/ledger"
	"dfs/fs/mount/mounttest"
	"dfs/fs/vfs"
	"dfs/net/testenv"
)

// daemonPlanVar has the daemonPlan of a process that is a daemon.
const daemonPlanVar = "ECHO_LIFE"

// daemonPlan is the plan of one daemon. It outlives the dfs-echo of the last daemon, and then ends within a step.
type daemonPlan struct {
	Point  string
	Call   int    // in echoCalls
	Orphan uint32 // the thread of that dfs-echo; 0: the mount is new
	On     bool   // the setting; this daemon then repeats calls while the orphan does
	End    string // "": it unmounts instead
	At     int32  // the request of the step, from 1; 0: before the first
}

// The ways in which a daemon ends.
const (
	killedBefore = "killed before the reply"
	killedAfter  = "killed after the reply" // the next request stays unread
	reloaded     = "reloaded"               // that begins before the reply, and leaves the next request unread
)

// Lines that a daemon prints.
const (
	threadLine        = "dfs-echo is %d\n"
	orphanRequestLine = "the orphan has sent request %d\n"
	pastEndLine       = "the step has no such request\n"
)

// Rule 1.
func TestEchoChangesNothingWhenItsDaemonEnds(t *testing.T) {
	var plan daemonPlan
	if json.Unmarshal([]byte(os.Getenv(daemonPlanVar)), &plan) == nil {
		plan.runDaemon(newEchoRig(t))
		return
	}

	mounttest.NeedFUSE(t)
	var calls sync.WaitGroup // they mostly wait
	for i, c := range echoCalls {
		if c.opcode == opUnlink || (!testenv.OnlyQuick() && !strings.HasSuffix(c.events, "/")) || testenv.Soak() {
			calls.Go(func() { t.Run(c.name, func(t *testing.T) { endDaemonAtEachRequest(t, i) }) })
		}
	}
	calls.Wait()
}

func endDaemonAtEachRequest(t *testing.T, call int) {
	h := holder.New(time.Hour, slog.Default())
	plan := daemonPlan{Point: t.TempDir(), Call: call}
	defer mount.Detach(plan.Point, true)
	defer h.Drop()

	for _, round := range []daemonPlan{
		{End: killedBefore, At: 1}, {End: killedAfter}, {End: killedAfter, On: true}, {End: reloaded},
	} {
		var out string
		for plan.End, plan.On, plan.At = round.End, round.On, round.At; !strings.Contains(out, pastEndLine); plan.At++ {
			out += plan.spawnDaemon(t, h)
			if plan.End != reloaded && h.Format() == ledger.Format {
				t.Fatal("0.4.0 would take the mount over")
			}
		}
		if plan.End == killedAfter &&
			!strings.Contains(out, fmt.Sprintf(orphanRequestLine, echoCalls[call].opcode)) {
			t.Errorf("no daemon has inherited the change:\n%s", out)
		}
	}

	plan.End = ""
	plan.spawnDaemon(t, h)
}

// spawnDaemon returns the output of a daemon that has ended as planned, and notes its orphan.
func (l *daemonPlan) spawnDaemon(t *testing.T, h *holder.Holder) string {
	plan, _ := json.Marshal(l)
	test, _, _ := strings.Cut(t.Name(), "/")
	cmd := exec.Command(os.Args[0], "-test.run=^"+test+"$", "-test.timeout=2m")
	cmd.Env = append(os.Environ(), daemonPlanVar+"="+string(plan), "TMPDIR="+t.TempDir())

	defer h.Connect(cmd)()
	out, err := cmd.CombinedOutput()
	if err != nil && cmd.ProcessState.String() != "signal: killed" {
		t.Fatalf("%+v: %v\n%s", *l, err, out)
	}
	for line := range strings.Lines(string(out)) {
		_, _ = fmt.Sscanf(line, threadLine, &l.Orphan) // one line matches
	}
	return string(out)
}

// runDaemon is the daemon. All daemons build the same drive.
func (l daemonPlan) runDaemon(r *echoRig) {
	c := echoCalls[l.Call]
	step := r.newStep(c.call, c.from, c.to)
	redo := r.undoEchoCalls()
	check := r.watchLogGrowth()

	r.mount(l.Point, Options{Holder: holder.Dial()})
	if r.Ledger().Inherited() != (l.Orphan != 0) {
		r.t.Fatal("the mount has ended")
	}
	d := r.drive
	d.FS = d.Bare(vfs.Options{Ledger: r.Ledger()})
	r.SetFS(d.FS)

	r.setHook(func(x *requestBuffer) []byte {
		if h := requestAs[fuse.InHeader](x); h.Pid == l.Orphan && h.Pid != 0 {
			fmt.Printf(orphanRequestLine, h.Opcode)
		}
		return r.intercept(x)
	})

	if l.On {
		r.openQueue()
	}
	defer r.serve()()

	if l.On && r.Repeat(r.t.Context(), step) == nil {
		r.t.Fatal("an outdated step has succeeded")
	}
	waitForThreadExit(r.t, l.Orphan)
	check()
	if l.End == "" {
		waitUntil(r.t, "a ledger without threads", func() bool { return !r.Ledger().Any(ledger.Echo) })
		return
	}

	redo()
	r.must(r.repeat(echo.Touch, "", "."))
	fmt.Printf(threadLine, r.thread.Load())
	l.endDuringStep(r, step)
}

func (l daemonPlan) endDuringStep(r *echoRig, step echo.Step) {
	check := r.watchLogGrowth()
	reached := make(chan struct{})
	reply := make(chan struct{})
	var requests, held atomic.Int32
	r.setHook(func(x *requestBuffer) []byte {
		if requestAs[fuse.InHeader](x).Pid == r.thread.Load() && !isClose(x.request) && requests.Add(1) == l.At {
			held.Store(1)
			close(reached)
			<-reply
		}
		return r.intercept(x)
	})

	ctx, cancel := context.WithCancel(r.t.Context())
	defer cancel()
	result, handedOver := make(chan error, 1), make(chan error, 1)
	begin := sync.OnceFunc(func() { go func() { result <- r.Repeat(ctx, step) }() })

	if l.At > 0 {
		begin()
		select {
		case <-reached:
		case err := <-result:
			r.must(err)
			result <- nil
			fmt.Print(pastEndLine)
		}
	}

	if l.End == reloaded {
		go func() { handedOver <- r.HandOver(ctx, func(context.Context) error { return nil }) }()
	} else {
		_, err := r.loop.halt()
		r.must(err)
	}
	r.awaitHalt(held.Load())
	if l.End != killedBefore {
		close(reply)
		r.awaitHalt(0)
		begin()
		waitUntil(r.t, "the next request", func() bool { return r.loop.hasPending() || len(result) > 0 })
	}

	check()
	if l.End != reloaded {
		r.must(unix.Kill(os.Getpid(), unix.SIGKILL))
	}
	r.must(<-handedOver)
}

// awaitHalt waits until no worker reads, and only so many have a request.
func (r *echoRig) awaitHalt(busy int32) {
	waitUntil(r.t, "the workers to halt", func() bool {
		h := r.loop.pauseGate.Load()
		return h != nil && int(h.parkedWorkers.Load()+busy) == r.loop.workers.count()
	})
}

// Rule 1. When the connection is cut, dfs-echo can end although a worker still has its request.
func TestEchoChangesNothingWhenItsMountEnds(t *testing.T) {
	if testenv.RanInOwnProcess(t) {
		return
	}

	skipUnlessAbortable(t)
	r := newEchoRig(t)
	r.mount(t.TempDir(), Options{})
	stop := sync.OnceFunc(r.serve())
	defer stop()

	ctx, cancel := context.WithCancel(t.Context())
	delayed, proceed := context.WithCancel(t.Context())
	defer proceed()
	r.setHook(func(x *requestBuffer) []byte {
		if requestAs[fuse.InHeader](x).Opcode == opUnlink {
			cancel()
			<-delayed.Done()
		}
		return r.intercept(x)
	})

	r.expectError(r.Repeat(ctx, r.newStep(echo.Remove, "d/old", "")), os.ErrClosed)
	r.undoEchoCalls()
	defer r.watchLogGrowth()()

	r.must(r.Unmount())
	waitUntil(t, "the daemon to notice the end of dfs-echo", func() bool {
		stacks := make([]byte, 4<<20)
		return !strings.Contains(string(stacks[:runtime.Stack(stacks, true)]), "(*HelperRunner).launch")
	})

	proceed()
	stop()
}
