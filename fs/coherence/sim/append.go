package sim

import (
	"encoding/binary"
	"fmt"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/coherence"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// One file is open on every mount, and all mounts append to it. Its records are numbered and one block long. Their
// place is known when their commit applies. Every read must show a beginning of the committed order.

var logBytes, logAttr = coherence.Bytes(logIno), coherence.Attr(logIno)

const logIno = firstIno // with Options.Appends

// The kernel does not put appended bytes into its pages. So the writer's own pages are as old as those of any other
// mount, and must be dropped, too (Data.Merged of an append). KeepOwn breaks this rule.

// appendRecord is one block of the file.
type appendRecord struct {
	number uint64 // unique
	index  uint64 // 0: not committed
}

// recordList is the content of the file.
type recordList []*appendRecord

func (l recordList) String() string { return fmt.Sprintf("%d records", len(l)) }

// pendingAppends is the records of one mount that are not committed yet.
type pendingAppends struct {
	records []*appendRecord
	busy    bool
	done    waitQueue
}

// applyAppend puts records at the end that the proposer saw, if that is still the end.
func (h *stateHistory) applyAppend(a *logEntry) {
	c := a.change
	index := a.effect.Index
	old := h.at(logAttr, index).text
	if len(old) != c.at && !c.blind {
		a.failed = true
		return
	}

	now := append(old[:c.at:c.at], c.records...) // a copy
	if len(now) < len(old) {
		now = append(now, old[len(now):]...)
	}
	for _, r := range c.records {
		r.index = index
	}
	h.order = append(h.order, c.records...)

	last := h.writer[logIno]
	a.effect.Data = append(a.effect.Data, meta.DataChange{
		Ino:    logIno,
		Merged: !h.keepOwnPages || (last != 0 && last != c.session),
	})
	a.effect.Attrs = append(a.effect.Attrs, logIno)
	h.writer[logIno] = c.session
	h.addVersion(blockKey{logIno, 0}, objectVersion{index: index, text: now})
	h.addVersion(logAttr, objectVersion{index: index, mtime: index, text: now})
	a.objects = append(a.objects, logBytes, logAttr)
}

// appendOp converts a change to an op.
func (m *realMachine) appendOp(c *change, now meta.Time) meta.Op {
	var id blockstore.ID
	binary.BigEndian.PutUint64(id[:], m.index+1)
	off := int64(c.at) * blockstore.Size
	n := len(c.records)
	e := extent.Extent{Off: off, Span: blockstore.Span{Extent: id, Count: uint32(n)}}
	e.Location = placement.ExtentLocation{Data: 1, Peers: []cluster.PeerID{m.peer}}
	return meta.Commit{
		Ino:      c.ino,
		Extents:  []extent.Extent{e},
		Append:   true,
		AppendAt: off,
		End:      e.End(),
		Mtime:    now,
		Time:     now,
	}
}

// append stores a record until the file is flushed.
func (p *peer) append(r *appendRecord) {
	p.waitWhileFrozen()
	p.tail.records = append(p.tail.records, r)
}

// flushTail commits all waiting records of this mount at the end of the file. If another mount was faster, it tries
// again.
func (p *peer) flushTail() (a *logEntry) {
	p.waitWhileFrozen()
	t := &p.tail
	for t.busy {
		p.s.wait(&t.done)
	}
	if len(t.records) == 0 {
		return nil
	}

	t.busy = true
	records := t.records
	t.records = nil
	for a == nil || a.failed {
		end := len(p.s.world.at(logAttr, p.applied).text)
		a = p.propose(&change{
			kind:    opAppend,
			ino:     logIno,
			at:      end,
			records: records,
			blind:   p.s.opts.Break == BlindAppend,
		})
	}

	t.busy = false
	p.s.wakeAll(&t.done)
	return a
}

// append writes through a descriptor with O_APPEND and FOPEN_DIRECT_IO, and closes it.
func (c *client) append() {
	l := c.begin("append")
	k := c.k
	n := c.k.inodes[logIno]
	c.orders++
	r := &appendRecord{number: c.orders}

	k.sleepInTransit()
	k.p.append(r)
	k.sleepInTransit()
	k.version++
	n.taken = k.version
	n.invalid = true
	if c.chance(3) {
		c.sleep(c.between(0, 5*time.Millisecond))
	}

	k.sleepInTransit()
	did := k.p.flushTail()
	k.sleepInTransit()
	c.end(l, did)
	if r.index == 0 {
		c.checker.fail("%v: closed, and not committed", l)
	}
	c.checker.raise(logBytes, r.index)
}

// readLog reads all records through the page cache. Bytes between the end of the page and the end of the file are
// zeros.
func (c *client) readLog() {
	l := c.begin("read all records")
	v, _ := c.k.attr(logIno)
	got, _ := c.k.read(logIno)
	text := got[0].text
	order := c.world.order
	size := len(c.world.at(logAttr, v).text)
	if size > len(text) {
		c.checker.fail("%v: %d records and then zeros up to %d", l, len(text), size)
		size = len(text)
	}

	seen := map[uint64]bool{}
	for i, r := range text[:size] {
		if i >= len(order) || order[i] != r || seen[r.number] {
			c.checker.fail("%v: record %d is number %d, which was not committed there, or twice", l, i, r.number)
			break
		}
		seen[r.number] = true
	}

	if size > 0 {
		l.saw = append(l.saw, observation{logBytes, text[size-1].index, nil})
		if size < len(order) && order[size].index == text[size-1].index {
			c.checker.fail("%v: ends in the middle of a flush", l)
		}
	}
	c.end(l, nil)
}
