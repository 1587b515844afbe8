package node

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/crypt"
	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// live is a Node that runs without a mount.
type live struct {
	*Node
	t    testing.TB
	data string
	stop func()
	end  func() error // waits until it ends by itself, instead of stop
}

// up starts a peer on a data directory; it is stopped at the test's end at the latest.
func up(t testing.TB, data string, change ...func(*Config)) *live {
	t.Helper()
	cfg := config(t, data, change...)
	cfg.Name = cmp.Or(cfg.Name, filepath.Base(data))
	n, err := Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()

	l := &live{Node: n, t: t, data: data}
	over := false
	l.stop = func() {
		if over {
			return
		}
		over = true
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("%s: %v", cfg.Name, err)
		}
	}

	l.end = func() error {
		over = true
		select {
		case err := <-ended:
			return err
		case <-time.After(30 * time.Second):
			cancel()
			t.Error("it does not end")
			return <-ended
		}
	}

	t.Cleanup(l.stop)
	l.until("it serves", func() bool { ok, _ := n.Ready(); return ok })
	return l
}

// until waits for an expected condition.
func (l *live) until(what string, ok func() bool) {
	l.t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	late := time.After(2 * time.Minute) // a job may rest for a minute
	for !ok() {
		select {
		case <-tick.C:
		case <-late:
			s, _ := l.Status(l.t.Context())
			l.t.Fatalf("%s: waited in vain until %s: %+v", l.cfg.Name, what, s)
		}
	}
}

// token lets one more peer in.
func (l *live) token() func(*Config) {
	l.t.Helper()
	tok, err := l.CreateToken(l.t.Context(), admin.TokenAsk{Uses: 1})
	if err != nil {
		l.t.Fatal(err)
	}
	return func(c *Config) { c.Token = tok.Text }
}

// write makes a file of the root, as a mount would.
func (l *live) write(name string, p []byte) meta.Ino {
	l.t.Helper()
	ctx := l.t.Context()
	r, err := l.store.Apply(ctx, meta.Create{Dir: meta.Root, Name: name, Type: meta.File, Mode: 0o644})
	if err != nil {
		l.t.Fatal(err)
	}
	ino := r.Inode.Ino

	pieces, err := l.pool.Write(ctx, p, blockstore.ExtentOwner{Ino: uint64(ino), Session: l.session.ID.Load()},
		placement.Layout{})
	if err != nil {
		l.t.Fatal(err)
	}

	op := meta.Commit{Ino: ino, End: int64(len(p))}
	for _, x := range pieces {
		op.Extents = append(op.Extents, extent.Extent{Off: x.Off, Span: x.Span, Location: x.Location})
	}
	if _, err := l.store.Apply(ctx, op); err != nil {
		l.t.Fatal(err)
	}
	return ino
}

// holds reports whether this peer's own store has the whole file.
func (l *live) holds(path string, want []byte) bool {
	var got []byte
	err := l.WithInode(context.Background(), path, func(v *meta.MaintenanceQueryView, i meta.Inode) error {
		m, err := v.Extents(i.Ino, 0, i.Size)
		for _, e := range m {
			b := make([]byte, e.Span.Bytes())
			if err == nil {
				err = l.readHere(e, b)
			}
			got = append(got, b...)
		}
		return err
	})
	return err == nil && bytes.Equal(got, want)
}

// readHere reads an extent from this peer's own store.
func (l *live) readHere(e extent.Extent, b []byte) error {
	if !e.Location.IsSealed() {
		return l.upkeep.Blocks.Get(l.t.Context(), e.Span, b)
	}
	whole := e.Location.StoredSpan(e.Span)
	number := crypt.KeyNumber(e.Location.Key)
	sealed := make([]byte, blockstore.SealedBytes(whole.Count))
	if err := l.upkeep.Blocks.Get(l.t.Context(), whole, sealed); err != nil {
		return err
	}
	key, err := l.keys.Key(number)
	must(l.t, err)
	x, err := key.ExtentCipher(number, e.Span.Extent)
	must(l.t, err)
	return x.Open(b, e.Span, sealed)
}

func (l *live) durable() bool {
	ok, err := l.Durable(l.t.Context(), "/")
	return err == nil && ok
}

func (l *live) voters() int { return len(l.store.Group.Status().Voters) }

func content(n int) []byte { return bytes.Repeat([]byte("0123456789abcdef"), n*blockstore.Size/16) }

func TestOnePeerStartsServesStopsAndStartsAgain(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		data := filepath.Join(t.TempDir(), "a")
		a := up(t, data)
		s, err := a.Status(t.Context())
		if err != nil || s.Cluster.Health != admin.Healthy || s.Cluster.Voters != 1 || len(s.Peers) != 1 ||
			s.Self.Name != "a" || !s.Self.Ready {
			t.Fatalf("%+v, %v", s, err)
		}

		tok, err := a.CreateToken(t.Context(), admin.TokenAsk{})
		if err != nil || tok.Text == "" || tok.Uses != 0 {
			t.Fatalf("%+v, %v", tok, err)
		}
		if all, err := a.Tokens(t.Context()); err != nil || len(all) != 1 || all[0].Text != "" || all[0].ID != tok.ID {
			t.Fatalf("%+v, %v", all, err)
		}

		for _, id := range []string{"", "nothing like it"} {
			if err := a.RevokeToken(t.Context(), id); err == nil {
				t.Errorf("revoked %q", id)
			}
		}
		if err := a.RevokeToken(t.Context(), tok.ID[:6]); err != nil {
			t.Error(err)
		}

		if err := a.Leave(t.Context()); !errors.Is(err, fault.Refused) {
			t.Errorf("the only peer leaves: %v", err)
		}

		a.write("f", content(5))
		a.until("it is on disk", a.durable)
		a.stop()

		again := up(t, data)
		if again.id.ID() != a.id.ID() || !again.holds("/f", content(5)) {
			t.Fatal("another peer, or without its file")
		}
		again.stop()

		// A peer without its state rebuilds it from the log.
		if err := os.RemoveAll(filepath.Join(data, "state")); err != nil {
			t.Fatal(err)
		}
		if again = up(t, data); !again.holds("/f", content(5)) {
			t.Fatal("the state was not rebuilt")
		}
	})
}

// The first write comes before the gossip has spread the first report of the new peer.
func TestFirstWriteKeepsANewDriveHealthy(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := up(t, filepath.Join(dir, "a"))
		up(t, filepath.Join(dir, "b"), a.token())
		a.until("all is well", func() bool { s, _ := a.Status(t.Context()); return s.Cluster.Health == admin.Healthy })
		a.write("f", content(4))

		s, err := a.Status(t.Context())
		if err != nil || s.Cluster.Health != admin.Healthy {
			t.Errorf("%s: %s, %v", s.Cluster.Health, s.Cluster.Reason, err)
		}
	})
}

// This test has real sockets and the real clock.
func TestTwoPeers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a := up(t, filepath.Join(dir, "a"))
	a.write("early", content(9))
	tok, err := a.CreateToken(t.Context(), admin.TokenAsk{})
	must(t, err)
	b := up(t, filepath.Join(dir, "b"), func(c *Config) { c.Token = tok.Text })

	if b.id.Cluster != a.id.Cluster {
		t.Fatal("another cluster")
	}
	if all, err := a.Tokens(t.Context()); err != nil || len(all) != 1 || all[0].Uses != 0 {
		t.Errorf("a token for any number of machines, used once: %+v, %v", all, err)
	}

	b.until("what was written before has a copy here", func() bool { return b.holds("/early", content(9)) })
	b.write("late", content(3))
	for _, x := range []*live{a, b} {
		x.until("all is on disk everywhere", x.durable)
		x.until("it has all", func() bool { return x.holds("/early", content(9)) && x.holds("/late", content(3)) })
		x.until("all is well", func() bool { s, _ := x.Status(t.Context()); return s.Cluster.Health == admin.Healthy })
	}

	if a.voters() != 1 {
		t.Fatalf("%d voters of two members", a.voters())
	}
	b.planeOp(setKey("through", "the sidecar's real socket"))

	// A peer whose blocks were swapped for another's refuses to serve them.
	b.stop()
	blocks := filepath.Join(b.data, "blocks")
	if err := os.Rename(blocks, blocks+".own"); err != nil {
		t.Fatal(err)
	}

	other := up(t, filepath.Join(dir, "other"))
	other.stop()
	if err := os.Rename(filepath.Join(other.data, "blocks"), blocks); err != nil {
		t.Fatal(err)
	}

	if n, err := Open(t.Context(), config(t, b.data)); err == nil {
		t.Error(n.cleanUpFailedOpen())
		t.Fatal("opened on the blocks of another cluster")
	} else if !strings.Contains(err.Error(), "cluster") {
		t.Errorf("unclear: %v", err)
	}

	if err := errors.Join(os.RemoveAll(blocks), os.Rename(blocks+".own", blocks)); err != nil {
		t.Fatal(err)
	}

	// A learner without its state catches up from the log.
	if err := os.RemoveAll(filepath.Join(b.data, "state")); err != nil {
		t.Fatal(err)
	}
	a.write("meanwhile", content(1))
	b = up(t, b.data)
	b.until("it has caught up", func() bool { return b.holds("/late", content(3)) })
	b.until("it has what it missed", func() bool { return b.holds("/meanwhile", content(1)) })
}

// The peer that made the cluster, its only voter, can leave: its data and its vote go to the other first.
func TestFirstPeerLeaves(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := up(t, filepath.Join(dir, "a"))
		a.write("f", content(4))
		b := up(t, filepath.Join(dir, "b"), a.token())
		a.until("the other is seen",
			func() bool { p := a.roster.View(); q := p.Find(b.id.ID()); return q != nil && q.Available() })

		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if err := a.Leave(ctx); err != nil {
			t.Fatal(err)
		}

		b.until("it goes on alone", func() bool {
			s, err := b.Status(t.Context())
			return err == nil && len(s.Peers) == 1 && s.Cluster.Health == admin.Healthy
		})
		b.write("g", content(1))
		if !b.holds("/f", content(4)) || b.voters() != 1 {
			t.Fatal("a file is lost, or somebody else votes")
		}
	})
}
