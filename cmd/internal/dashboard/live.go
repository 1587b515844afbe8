package dashboard

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/maphash"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"dfs/net/clock"
)

// shown lists the documents that a view can watch, with the command that prints each.
var shown = map[string][]string{
	"status":   {"status"},
	"disks":    {"disk", "list"},
	"hour":     {"activity"},
	"day":      {"activity", "--day"},
	"tasks":    {"task", "list", "--limit", "1000"},
	"history":  {"task", "history", "--limit", "200"},
	"queue":    {"sched", "queue"},
	"gantt":    {"sched", "gantt", "--limit", "200", "--running"},
	"keys":     {"kv", "list", "--limit", "200"},
	"queues":   {"queue", "list"},
	"sems":     {"sem", "list"},
	"bank":     {"bank", "state"},
	"deadlock": {"deadlock", "check"},
	"graph":    {"deadlock", "graph"},
}

// directory is the document that changes with the names in a directory. No command prints it.
const directory = "directory"

const (
	freshFor    = time.Second
	restFor     = 9                // times as long as a command took, so that a large cluster is asked less often
	longestRest = 4 * time.Second  // a command is also slow while a machine fails, and then the page must keep up
	silentAfter = 10 * time.Second // the page then says that the daemon does not answer
	forgetAfter = time.Minute
	beatEvery   = 15 * time.Second // keeps proxies from closing a stream without news
	mostWatched = 20               // documents in one stream
)

// feeds asks for each document at most once a second, however many pages watch it.
type feeds struct {
	s    *Server
	seed maphash.Seed
	mu   sync.Mutex
	docs map[topic]*feed
}

// topic is a document: its name, and for some of them a part to which it is limited.
type topic struct{ name, of string }

type feed struct {
	used time.Time // guarded by feeds.mu

	mu     sync.Mutex
	next   time.Time // not asked again before
	answer answer
	sum    uint64
}

func newFeeds(s *Server) *feeds {
	return &feeds{s: s, seed: maphash.MakeSeed(), docs: map[topic]*feed{}}
}

// topicOf reads a document as a page names it: NAME, keys:PREFIX or directory:PATH, the last written as in a link.
func topicOf(text string) (t topic, ok bool) {
	t.name, t.of, ok = strings.Cut(text, ":")
	if !ok {
		return t, shown[t.name] != nil
	}
	return t, t.name == "keys" || t.name == directory
}

// feed returns the state of a document, and drops documents that no page shows any more.
func (f *feeds) feed(t topic) *feed {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(f.docs, func(_ topic, d *feed) bool { return now.Sub(d.used) > forgetAfter })
	d := f.docs[t]
	if d == nil {
		d = &feed{}
		f.docs[t] = d
	}
	d.used = now
	return d
}

// get returns the newest document and a number that changes with it.
func (f *feeds) get(ctx context.Context, t topic) (answer, uint64) {
	d := f.feed(t)
	d.mu.Lock()
	defer d.mu.Unlock()
	began := time.Now()
	if began.Before(d.next) {
		return d.answer, d.sum
	}

	bounded, cancel := context.WithTimeout(ctx, silentAfter)
	defer cancel()
	a := f.ask(bounded, t)
	switch {
	case ctx.Err() != nil: // the page was closed, which says nothing about the cluster
		return d.answer, d.sum
	case bounded.Err() != nil:
		a = answer{Code: 1, Err: fmt.Sprintf("No answer within %v.", silentAfter)}
	}

	took := time.Since(began)
	d.answer = a
	d.sum = maphash.String(f.seed, fmt.Sprint(a.Code, a.Out, a.Err))
	d.next = began.Add(max(freshFor, took+min(restFor*took, longestRest)))
	return d.answer, d.sum
}

func (f *feeds) ask(ctx context.Context, t topic) answer {
	if t.name == directory {
		return f.s.namesIn(t.of)
	}
	args := append(slices.Clone(shown[t.name]), "--json")
	if t.of != "" {
		args = append(args, "--", t.of)
	}
	return f.s.do(ctx, args, "")
}

// news is a document that has changed.
type news struct {
	name string
	answer
}

// watch sends the document now and whenever it has changed, until ctx ends.
func (f *feeds) watch(ctx context.Context, t topic, to chan<- news) {
	for last, first := uint64(0), true; ; first = false {
		if a, sum := f.get(ctx, t); first || sum != last {
			last = sum
			select {
			case to <- news{t.name, a}:
			case <-ctx.Done():
			}
		}
		if !clock.Sleep(ctx, freshFor) {
			return
		}
	}
}

// serve sends the documents that the page names, and each again whenever it has changed.
func (f *feeds) serve(w http.ResponseWriter, r *http.Request) {
	var topics []topic
	for _, text := range r.URL.Query()["doc"] {
		t, ok := topicOf(text)
		if !ok || len(topics) == mostWatched {
			http.Error(w, "no document "+text, http.StatusBadRequest)
			return
		}
		topics = append(topics, t)
	}

	ctx, cancel := context.WithCancel(r.Context())
	var watchers sync.WaitGroup
	defer watchers.Wait()
	defer cancel()
	changed := make(chan news)
	for _, t := range topics {
		watchers.Go(func() { f.watch(ctx, t, changed) })
	}

	out := newStream(w)
	beat := time.NewTicker(beatEvery)
	defer beat.Stop()
	for {
		var err error
		select {
		case <-ctx.Done():
			return
		case n := <-changed:
			err = out.send(n.name, n.answer)
		case <-beat.C:
			err = out.send("beat", nil)
		}
		if err != nil {
			return
		}
	}
}

// stream sends events to a browser, in the format of server-sent events.
type stream struct {
	w io.Writer
	c *http.ResponseController
}

func newStream(w http.ResponseWriter) *stream {
	w.Header().Set("Content-Type", "text/event-stream")
	return &stream{w, http.NewResponseController(w)}
}

func (s *stream) send(event string, doc any) error {
	text, err := json.Marshal(doc)
	if err == nil {
		// a page that has stopped reading does not hold a command for ever
		_ = s.c.SetWriteDeadline(time.Now().Add(30 * time.Second))
		_, err = fmt.Fprintf(s.w, "event: %s\ndata: %s\n\n", event, text)
	}
	if err == nil {
		err = s.c.Flush()
	}
	return err
}

// followed lists the commands that print for as long as somebody looks.
var followed = map[string][]string{
	"events": {"events", "--follow", "--json"},
	"logs":   {"task", "logs", "--follow"},
}

// follow sends the output of a command while it runs.
func (s *Server) follow(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	args := slices.Clone(followed[q.Get("what")])
	if args == nil {
		http.Error(w, "nothing to follow", http.StatusBadRequest)
		return
	}
	if of := q.Get("of"); of != "" {
		args = append(args, "--", of)
	}

	out := newStream(w)
	if out.send("begin", nil) != nil {
		return
	}

	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	printed := &piped{out: out, stop: cancel}
	errs := &limited{most: 64 << 10}
	stderr := io.Writer(errs)
	if q.Get("what") == "logs" { // the output of a task includes its standard error
		stderr = printed
	}

	code := s.o.Command(ctx, args, strings.NewReader(""), printed, stderr)
	_ = printed.send(len(printed.held))
	_ = out.send("end", answer{Code: code, Err: strings.TrimSpace(errs.String())})
}

// piped sends each piece that a command prints. The command ends when nobody reads any more.
type piped struct {
	out  *stream
	stop func()
	held []byte // the start of a character whose other bytes are in the next piece
}

func (p *piped) Write(b []byte) (int, error) {
	p.held = append(p.held, b...)
	whole := len(p.held)
	for i := max(0, whole-utf8.UTFMax+1); i < whole; i++ {
		if !utf8.FullRune(p.held[i:]) {
			whole = i
		}
	}
	if err := p.send(whole); err != nil {
		p.stop()
		return 0, err
	}
	return len(b), nil
}

// send sends the first n bytes that are held.
func (p *piped) send(n int) error {
	if n == 0 {
		return nil
	}
	text := strings.ToValidUTF8(string(p.held[:n]), "\uFFFD")
	p.held = slices.Delete(p.held, 0, n)
	return p.out.send("out", text)
}
