package watch

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"dfs/blockstore/kv/mem"
	"dfs/cluster/state"
	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/net/testenv"
)

// watchRig is a drive with an EventRing.
type watchRig struct {
	*metatest.Local
	t    *testing.T
	ring EventRing
}

func newRig(t *testing.T) *watchRig {
	store, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{})
	if err != nil {
		t.Fatal(err)
	}
	r := &watchRig{Local: store, t: t}
	r.ring.Reset(store.Index())

	store.Machine().Subscribe(&r.ring)
	return r
}

func (r *watchRig) mustApply(op meta.Op) meta.Ino {
	r.t.Helper()
	res, err := r.Apply(r.t.Context(), op)
	if err != nil {
		r.t.Fatalf("%+v: %v", op, err)
	}
	return res.Inode.Ino
}

func (r *watchRig) create(dir meta.Ino, name string, typ meta.InodeType, mode uint32) meta.Ino {
	r.t.Helper()
	return r.mustApply(meta.Create{Dir: dir, Name: name, Type: typ, Mode: mode})
}

// eventsSince returns all selected events from an index on.
func (r *watchRig) eventsSince(filter Filter, from uint64) (all []Event) {
	r.t.Helper()
	v := meta.NewView(r.Machine().At(0))
	defer v.Close()

	for from <= v.Index() {
		events, complete := r.ring.Between(from, v.Index())
		page, next, err := filter.Page(r.t.Context(), v, events)
		if err != nil || !complete || next <= from {
			r.t.Fatalf("from %d: whole %v, next %d, %v", from, complete, next, err)
		}
		all = append(all, page...)
		from = next
	}
	return all
}

// listTree returns the inodes of all paths.
func (r *watchRig) listTree() map[string]meta.Ino {
	v := meta.NewView(r.Machine().At(0))
	defer v.Close()

	all := map[string]meta.Ino{}
	var add func(string, meta.Ino)
	add = func(path string, dir meta.Ino) {
		list, err := v.Entries(dir, 0, 1000)
		if err != nil {
			r.t.Fatal(err)
		}
		for _, e := range list {
			all[path+"/"+e.Name] = e.Inode.Ino
			add(path+"/"+e.Name, e.Inode.Ino)
		}
	}

	add("", meta.Root)
	return all
}

func rootAccess(acl.FilePerms, uint32) bool { return true }

func userAccess(f acl.FilePerms, want uint32) bool {
	return f.May(acl.Subject{UID: 1000, In: func(g uint32) bool { return g == 50 }}, want)
}

func randomOp(rnd *rand.Rand, tree map[string]meta.Ino) meta.Op {
	inos := append(slices.Sorted(maps.Values(tree)), meta.Root, meta.Root)
	ino := func() meta.Ino { return inos[rnd.IntN(len(inos))] }
	name := func() string { return string(rune('a' + rnd.IntN(3))) }
	mode := []uint32{0o755, 0o755, 0o755, 0o711, 0o700}[rnd.IntN(5)]

	switch rnd.IntN(12) {
	case 0, 1:
		typ := []meta.InodeType{meta.File, meta.Dir, meta.Dir}[rnd.IntN(3)]
		return meta.Create{Dir: ino(), Name: name(), Type: typ, Mode: mode}
	case 2:
		return meta.Link{Ino: ino(), Dir: ino(), Name: name()}
	case 3, 4:
		return meta.Unlink{Dir: ino(), Name: name()}
	case 5, 6:
		return meta.Rmdir{Dir: ino(), Name: name()}
	case 7:
		return meta.SetAttr{Ino: ino(), Mask: meta.SetMode, Mode: mode}
	}
	return meta.Rename{
		OldDir:  ino(),
		OldName: name(),
		NewDir:  ino(),
		NewName: name(),
		Flags:   []uint32{0, 0, meta.RenameExchange, meta.RenameWhiteout}[rnd.IntN(4)],
	}
}

// applyEventToTree applies an event to a copy of the tree.
func applyEventToTree(t *testing.T, tree map[string]meta.Ino, e Event) {
	take := func(path string) map[string]meta.Ino {
		part := map[string]meta.Ino{}
		for p, ino := range tree {
			if rest, ok := strings.CutPrefix(p, path); ok && (rest == "" || rest[0] == '/') {
				part[rest] = ino
				delete(tree, p)
			}
		}
		return part
	}
	put := func(path string, part map[string]meta.Ino) {
		for rest, ino := range part {
			tree[path+rest] = ino
		}
	}

	switch e.Kind {
	case meta.EventCreate:
		tree[e.Path] = e.Ino
	case meta.EventRemove:
		take(e.Path)
	case meta.EventChange:
		if e.Path != "/" && tree[e.Path] != e.Ino {
			t.Fatalf("%+v: that path has inode %d", e, tree[e.Path])
		}
	default:
		moved, other := take(e.From), take(e.Path)
		put(e.Path, moved)
		if e.Kind == meta.EventExchange {
			put(e.From, other)
		}
	}
}

// The events of random histories rebuild the tree. They are the same whether they are read at once or much later, when
// their directories have moved, are gone, or have other modes.
func TestEventsRebuildTreeUnderRandomOps(t *testing.T) {
	rnd := rand.New(rand.NewPCG(testenv.Seed(t), 1))
	r := newRig(t)
	first := r.Index() + 1
	filters := []Filter{{"/", rootAccess}, {"/", userAccess}, {"/a", userAccess}, {"/b/a", rootAccess}}
	live := make([][]Event, len(filters))
	copied := map[string]meta.Ino{}

	for range 800 {
		from := r.Index() + 1
		ops := []meta.Op{meta.Create{Dir: meta.Root, Name: "a", Type: meta.Dir, Mode: 0o755}}
		for range rnd.IntN(8) {
			ops = append(ops, randomOp(rnd, copied))
		}
		if _, err := r.ApplyBatch(meta.Batch{For: r.Session(), Ops: ops}); err != nil {
			t.Fatal(err)
		}

		v := meta.NewView(r.Machine().At(0))
		orphans, _ := v.Orphans(0, 100)
		v.Close()
		r.mustApply(meta.ReapOrphans{Inos: orphans})

		for i, f := range filters {
			live[i] = append(live[i], r.eventsSince(f, from)...)
		}
		for _, e := range r.eventsSince(filters[0], from) {
			applyEventToTree(t, copied, e)
		}
		if tree := r.listTree(); !maps.Equal(copied, tree) {
			t.Fatalf("after %+v the events give %v, want %v", ops, copied, tree)
		}
	}

	for i, f := range filters {
		if late := r.eventsSince(f, first); !slices.Equal(late, live[i]) {
			t.Errorf("filter %d: %d events later differ from the %d at once", i, len(late), len(live[i]))
		}
	}
}

func formatEvents(events []Event) (all []string) {
	kinds := []string{"", "create", "change", "remove", "rename", "", "exchange"}
	for _, e := range events {
		all = append(all, strings.TrimSpace(kinds[e.Kind]+" "+e.Path+" "+e.From))
	}
	return all
}

func TestUsersSeeOnlyEventsInListableDirectories(t *testing.T) {
	r := newRig(t)
	top := r.create(meta.Root, "top", meta.Dir, 0o711)
	watched := r.create(top, "w", meta.Dir, 0o755)
	secret, blind := r.create(watched, "secret", meta.Dir, 0o700), r.create(watched, "blind", meta.Dir, 0o711)
	below := r.create(blind, "below", meta.Dir, 0o755)
	group := r.mustApply(meta.Create{Dir: watched, Name: "group", Type: meta.Dir, Mode: 0o750, GID: 50})
	from := r.Index() + 1

	r.create(top, "w2", meta.File, 0o644)
	r.create(below, "hidden", meta.File, 0o644)
	file := r.create(secret, "hidden", meta.File, 0o644)
	r.create(group, "g", meta.File, 0o600)
	r.mustApply(meta.Link{Ino: file, Dir: watched, Name: "link"})
	r.mustApply(meta.SetAttr{Ino: file, Mask: meta.SetSize, Size: 5})
	r.mustApply(meta.Rename{OldDir: watched, OldName: "link", NewDir: secret, NewName: "hidden2"})
	r.mustApply(meta.Rename{OldDir: secret, OldName: "hidden2", NewDir: watched, NewName: "out"})
	r.mustApply(meta.Unlink{Dir: secret, Name: "hidden"})
	list := acl.ACL{{Tag: acl.UserObj, Perm: 7}, {Tag: acl.User, Perm: 5, ID: 1000}, {Tag: acl.GroupObj},
		{Tag: acl.Mask, Perm: 5}, {Tag: acl.Other}}
	r.mustApply(meta.SetXattr{Ino: secret, Name: meta.AccessACL, Value: list.Append(nil)})
	r.mustApply(meta.Rename{OldDir: watched, OldName: "out", NewDir: secret, NewName: "shared"})
	r.mustApply(meta.Unlink{Dir: secret, Name: "shared"})
	r.mustApply(meta.Rmdir{Dir: watched, Name: "secret"})
	r.mustApply(meta.ReapOrphans{Inos: []meta.Ino{secret, file}})
	r.mustApply(meta.Rename{OldDir: meta.Root, OldName: "top", NewDir: meta.Root, NewName: "elsewhere"})

	want := []string{"create /top/w/group/g", "create /top/w/link", "change /top/w/link", "remove /top/w/link",
		"create /top/w/out", "change /top/w/secret", "rename /top/w/secret/shared /top/w/out",
		"remove /top/w/secret/shared", "remove /top/w/secret", "remove /top"}
	if got := formatEvents(r.eventsSince(Filter{"/top/w", userAccess}, from)); !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestEventRingReportsOverwrittenAndSkippedEntries(t *testing.T) {
	r := &watchRig{t: t}
	r.ring.Reset(10)
	const eventsPerEntry = 1000 // does not divide RingCapacity, so the oldest entry is there only in part
	events := make([]meta.FileChangeEvent, eventsPerEntry)
	last := uint64(10)
	for range 2 * RingCapacity / eventsPerEntry {
		last++
		r.ring.Applied(state.AppliedEntry{
			Index:   last,
			Changes: []state.SubMachineChange{{What: &meta.Change{Events: events}}},
		})
	}

	first := last - RingCapacity/eventsPerEntry + 1
	list, complete := r.ring.Between(first, last-1)
	if !complete || len(list) != (RingCapacity/eventsPerEntry-1)*eventsPerEntry || list[0].Index != first ||
		list[len(list)-1].Index != last-1 {
		t.Errorf("%d events, whole: %v", len(list), complete)
	}
	if _, complete := r.ring.Between(first-1, last); complete {
		t.Error("an entry with overwritten events counts as whole")
	}

	added := r.ring.Added()
	r.ring.Reset(last + 5)
	<-added
	if _, complete := r.ring.Between(last+1, last+5); complete {
		t.Error("skipped entries count as whole")
	}
}

func TestPagingLosesNoEventsOfLargeEntries(t *testing.T) {
	r := newRig(t)
	from := r.Index() + 1
	for entry := range 5 {
		b := meta.Batch{For: r.Session()}
		for i := range 1000 {
			b.Ops = append(b.Ops, meta.Create{Dir: meta.Root, Name: fmt.Sprintf("%d%0250d", entry, i), Type: meta.File})
		}
		if _, err := r.ApplyBatch(b); err != nil {
			t.Fatal(err)
		}
	}

	filter := Filter{"/", rootAccess}
	all := r.eventsSince(filter, from)
	if len(all) != 5000 {
		t.Fatalf("%d events", len(all))
	}
	for i, e := range all {
		if want := fmt.Sprintf("/%d%0250d", i/1000, i%1000); e.Path != want {
			t.Fatalf("event %d is for %s, want %s", i, e.Path, want)
		}
	}

	v := meta.NewView(r.Machine().At(0))
	defer v.Close()
	events, _ := r.ring.Between(from, v.Index())
	page, _, err := filter.Page(t.Context(), v, events)
	if err != nil || len(page) == 0 || len(page) == len(all) || len(page)%1000 != 0 {
		t.Errorf("the first page has %d events, want some whole entries: %v", len(page), err)
	}
}
