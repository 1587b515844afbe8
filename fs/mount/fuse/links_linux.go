package fuse

import (
	"maps"
	"sync"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/fs/meta"
)

// After the reply to an UNLINK, the kernel lowers its own link count of the file. If a look-up has given it the new
// count meanwhile, a file with one remaining name gets the count 0, and link(2) fails with ENOENT without a request.
//
// So while another thread may still be in an unlink, a look-up of a file that has just lost its second name reports one
// link too many. Programs do not see that count: the reply must not be cached, so stat asks again.

// runningUnlinks has the threads whose unlink the kernel may not have finished.
type runningUnlinks struct {
	mu          sync.Mutex
	endByThread map[uint32]time.Time // zero while the request is not answered
	sweptAt     time.Time
}

// begin notes a request that may remove a name. Call answered before the reply.
func (u *runningUnlinks) begin(thread uint32) (answered func()) {
	u.setEnd(thread, time.Time{})
	return func() { u.setEnd(thread, time.Now().Add(settleTime)) }
}

func (u *runningUnlinks) setEnd(thread uint32, end time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.endByThread == nil {
		u.endByThread = map[uint32]time.Time{}
	}
	u.endByThread[thread] = end

	if end.Sub(u.sweptAt) > 2*settleTime {
		u.sweptAt = time.Now()
		maps.DeleteFunc(u.endByThread, func(_ uint32, t time.Time) bool { return !t.IsZero() && t.Before(u.sweptAt) })
	}
}

// mayOvertake reports whether the reply to a request may reach the kernel before an unlink ends.
func (u *runningUnlinks) mayOvertake(request requestStamp) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	for thread, end := range u.endByThread {
		isOther := thread != request.thread || thread == 0
		if isOther && (end.IsZero() || request.began.Before(end)) {
			return true
		}
	}
	return false
}

// guardLinkCount raises the link count in a reply with a name, if an unlink could otherwise lower it to 0.
func (r *rawFS) guardLinkCount(request requestStamp, out *fuse.EntryOut, st *meta.Inode) {
	if st.Type == meta.Dir {
		return
	}
	if st.Nlink > 1 {
		r.refs.update(st.Ino, func(ref *inodeRef) { ref.hadLinks = true })
		return
	}

	hadLinks := false
	if st.Nlink == 1 && request.began.Sub(time.Unix(0, int64(st.Ctime))) < oldFileAge {
		r.refs.update(st.Ino, func(ref *inodeRef) { hadLinks = ref.hadLinks })
	}
	if hadLinks && r.unlinks.mayOvertake(request) {
		out.Nlink++
		out.SetAttrTimeout(0)
		out.SetEntryTimeout(0) // the next look-up corrects the count, before the kernel removes the last name
	}
}
