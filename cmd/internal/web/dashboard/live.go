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

// documentCommands lists the documents that a view can watch, with the command that prints each.
var documentCommands = map[string][]string{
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

// directoryDoc is the document that changes with the names in a directory. No command prints it.
const directoryDoc = "directory"

const (
	refreshIntervalMin = time.Second
	// the pause as a multiple of the time that a command took, so that a large cluster is asked less often
	pauseFactor = 9
	// a command is also slow while a machine fails, and then the page must keep up
	pauseMax           = 4 * time.Second
	fetchTimeout       = 10 * time.Second // the page then says that the daemon does not answer
	feedIdleTimeout    = time.Minute
	heartbeatInterval  = 15 * time.Second // keeps proxies from closing a stream without news
	topicsPerStreamMax = 20               // documents in one stream
)

// feedCache asks for each document at most once a second, however many pages watch it.
type feedCache struct {
	server *Server
	seed   maphash.Seed
	mu     sync.Mutex
	feeds  map[feedTopic]*cachedFeed
}

// feedTopic is a document: its name, and for some of them a part to which it is limited.
type feedTopic struct{ name, filter string }

type cachedFeed struct {
	lastUsed time.Time // guarded by feedCache.mu

	mu         sync.Mutex
	nextFetch  time.Time // not asked again before
	answer     commandResult
	answerHash uint64
}

func newFeedCache(s *Server) *feedCache {
	return &feedCache{server: s, seed: maphash.MakeSeed(), feeds: map[feedTopic]*cachedFeed{}}
}

// parseTopic reads a document as a page names it: NAME, keys:PREFIX or directory:PATH, the last written as in a link.
func parseTopic(text string) (t feedTopic, ok bool) {
	t.name, t.filter, ok = strings.Cut(text, ":")
	if !ok {
		return t, documentCommands[t.name] != nil
	}
	return t, t.name == "keys" || t.name == directoryDoc
}

// feedFor returns the state of a document, and drops documents that no page shows any more.
func (f *feedCache) feedFor(topic feedTopic) *cachedFeed {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(f.feeds, func(_ feedTopic, d *cachedFeed) bool { return now.Sub(d.lastUsed) > feedIdleTimeout })
	feed := f.feeds[topic]
	if feed == nil {
		feed = &cachedFeed{}
		f.feeds[topic] = feed
	}
	feed.lastUsed = now
	return feed
}

// get returns the newest document and a number that changes with it.
func (f *feedCache) get(ctx context.Context, topic feedTopic) (commandResult, uint64) {
	feed := f.feedFor(topic)

	// The mutex stays locked during the command, so that other pages wait for its result instead of running it too.
	feed.mu.Lock()
	defer feed.mu.Unlock()
	began := time.Now()
	if began.Before(feed.nextFetch) {
		return feed.answer, feed.answerHash
	}

	fetchCtx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	result := f.fetch(fetchCtx, topic)
	switch {
	case ctx.Err() != nil: // the page was closed, which says nothing about the cluster
		return feed.answer, feed.answerHash
	case fetchCtx.Err() != nil:
		result = commandResult{Code: 1, Err: fmt.Sprintf("No answer within %v.", fetchTimeout)}
	}

	took := time.Since(began)
	feed.answer = result
	feed.answerHash = maphash.String(f.seed, fmt.Sprint(result.Code, result.Out, result.Err))
	feed.nextFetch = began.Add(max(refreshIntervalMin, took+min(pauseFactor*took, pauseMax)))
	return feed.answer, feed.answerHash
}

func (f *feedCache) fetch(ctx context.Context, topic feedTopic) commandResult {
	if topic.name == directoryDoc {
		return f.server.dirVersion(topic.filter)
	}
	args := append(slices.Clone(documentCommands[topic.name]), "--json")
	if topic.filter != "" {
		args = append(args, "--", topic.filter)
	}
	return f.server.runCommand(ctx, args, "")
}

// feedUpdate is a document that has changed.
type feedUpdate struct {
	name string
	commandResult
}

// watch sends the document now and whenever it has changed, until ctx ends.
func (f *feedCache) watch(ctx context.Context, topic feedTopic, to chan<- feedUpdate) {
	for last, first := uint64(0), true; ; first = false {
		if a, sum := f.get(ctx, topic); first || sum != last {
			last = sum
			select {
			case to <- feedUpdate{topic.name, a}:
			case <-ctx.Done():
			}
		}
		if !clock.Sleep(ctx, refreshIntervalMin) {
			return
		}
	}
}

// serve sends the documents that the page names, and each again whenever it has changed.
func (f *feedCache) serve(w http.ResponseWriter, r *http.Request) {
	var topics []feedTopic
	for _, text := range r.URL.Query()["doc"] {
		t, ok := parseTopic(text)
		if !ok || len(topics) == topicsPerStreamMax {
			http.Error(w, "no document "+text, http.StatusBadRequest)
			return
		}
		topics = append(topics, t)
	}

	ctx, cancel := context.WithCancel(r.Context())
	var watchers sync.WaitGroup
	defer watchers.Wait()
	defer cancel()
	updates := make(chan feedUpdate)
	for _, t := range topics {
		watchers.Go(func() { f.watch(ctx, t, updates) })
	}

	out := newEventStream(w)
	heartbeat := time.NewTicker(heartbeatInterval)
	defer heartbeat.Stop()
	for {
		var err error
		select {
		case <-ctx.Done():
			return
		case update := <-updates:
			err = out.send(update.name, update.commandResult)
		case <-heartbeat.C:
			err = out.send("beat", nil)
		}
		if err != nil {
			return
		}
	}
}

// eventStream sends events to a browser, in the format of server-sent events.
type eventStream struct {
	w          io.Writer
	controller *http.ResponseController
}

func newEventStream(w http.ResponseWriter) *eventStream {
	w.Header().Set("Content-Type", "text/event-stream")
	return &eventStream{w, http.NewResponseController(w)}
}

func (s *eventStream) send(event string, doc any) error {
	text, err := json.Marshal(doc)
	if err == nil {
		// a page that has stopped reading does not hold a command for ever
		_ = s.controller.SetWriteDeadline(time.Now().Add(30 * time.Second))
		_, err = fmt.Fprintf(s.w, "event: %s\ndata: %s\n\n", event, text)
	}
	if err == nil {
		err = s.controller.Flush()
	}
	return err
}

// followCommands lists the commands that print for as long as somebody watches.
var followCommands = map[string][]string{
	"events": {"events", "--follow", "--json"},
	"logs":   {"task", "logs", "--follow"},
}

// handleFollow sends the output of a command while it runs.
func (s *Server) handleFollow(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	args := slices.Clone(followCommands[q.Get("what")])
	if args == nil {
		http.Error(w, "nothing to follow", http.StatusBadRequest)
		return
	}
	if of := q.Get("of"); of != "" {
		args = append(args, "--", of)
	}

	out := newEventStream(w)
	if out.send("begin", nil) != nil {
		return
	}

	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	stdout := &commandOutputSSEWriter{out: out, stop: cancel}
	errs := &limitedBuffer{limit: 64 << 10}
	stderr := io.Writer(errs)
	if q.Get("what") == "logs" { // the output of a task includes its standard error
		stderr = stdout
	}

	code := s.opts.Command(ctx, args, strings.NewReader(""), stdout, stderr)
	_ = stdout.send(len(stdout.pendingBytes))
	_ = out.send("end", commandResult{Code: code, Err: strings.TrimSpace(errs.String())})
}

// handleOutput sends all that a task has printed so far, including its standard error. If the command fails, the
// connection is broken off, so that the browser does not save a part as the whole.
func (s *Server) handleOutput(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	args := []string{"task", "logs", "--", r.PathValue("task")}
	if s.opts.Command(r.Context(), args, strings.NewReader(""), w, w) != 0 {
		panic(http.ErrAbortHandler)
	}
}

// commandOutputSSEWriter sends each piece that a command prints. The command ends when nobody reads any more.
type commandOutputSSEWriter struct {
	out          *eventStream
	stop         func()
	pendingBytes []byte // the start of a character whose other bytes are in the next piece
}

func (s *commandOutputSSEWriter) Write(b []byte) (int, error) {
	s.pendingBytes = append(s.pendingBytes, b...)
	completeLen := len(s.pendingBytes)
	for i := max(0, completeLen-utf8.UTFMax+1); i < completeLen; i++ {
		if !utf8.FullRune(s.pendingBytes[i:]) {
			completeLen = i
		}
	}
	if err := s.send(completeLen); err != nil {
		s.stop()
		return 0, err
	}
	return len(b), nil
}

// send sends the first n bytes that are held.
func (s *commandOutputSSEWriter) send(n int) error {
	if n == 0 {
		return nil
	}
	text := strings.ToValidUTF8(string(s.pendingBytes[:n]), "\uFFFD")
	s.pendingBytes = slices.Delete(s.pendingBytes, 0, n)
	return s.out.send("out", text)
}
