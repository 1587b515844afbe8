package integration

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"dfs/integration/browser"
)

// largeClusterHandler answers the page as "dfsctl dashboard" does on a cluster with a hundred peers, a thousand tasks,
// a hundred thousand keys and a million files in a directory.
// streams counts the pages that listen.
func largeClusterHandler(streams *atomic.Int64) http.Handler {
	type doc = map[string]any
	makeList := func(n int, makeItem func(i int) doc) (items []doc) {
		for i := range n {
			items = append(items, makeItem(i))
		}
		return items
	}

	makeName := func(kind string, i int) string { return fmt.Sprintf("%s-%d", kind, i) }
	minuteAgo := time.Now().Add(-time.Minute)
	makeActivity := func(n int, step time.Duration) doc { // with one gap
		from := minuteAgo.Truncate(step).Add(-time.Duration(n) * step)
		steps := makeList(n, func(i int) doc {
			return doc{
				"start":                     from.Add(time.Duration(i) * step),
				"read_bytes_per_second":     i * i % 37 * 1e5,
				"written_bytes_per_second":  i / 9 % 3 * 4e6,
				"sent_bytes_per_second":     i / 9 % 3 * 5e6,
				"received_bytes_per_second": i * i % 37 * 5e4,
				"operations_per_second":     i * i % 37 * 20,
				"used_bytes":                9e12 + i*1e10,
				"free_bytes":                37e12,
			}
		})
		return doc{
			"from":         from,
			"to":           minuteAgo.Truncate(step),
			"step_seconds": step.Seconds(),
			"steps":        slices.Delete(steps, n/3, n/2),
		}
	}

	docs := map[string]doc{
		"status": {
			"cluster": doc{"name": "amber-otter", "health": "degraded", "reason": "peer-7 is away", "copies": 2},
			"self":    doc{"name": "peer-0", "ready": true, "mount": "/mnt", "read_bytes": 1, "written_bytes": 1},
			"peers": makeList(100, func(i int) doc {
				p := doc{
					"id":             makeName("id", i),
					"name":           makeName("peer", i),
					"state":          "alive",
					"stored_bytes":   5e9 * i,
					"capacity_bytes": 1e12,
					"latency_ns":     1e6,
					"voter":          i < 5,
					"version":        "0.10.0",
				}
				if i == 8 {
					p["state"], p["away_since"], p["repair_at"], p["repair_done"] = "dead", minuteAgo, minuteAgo, true
					p["version"] = "0.9.1"
				}
				if i == 7 {
					p["state"], p["away_since"], p["repair_at"] = "dead", minuteAgo, minuteAgo.Add(10*time.Minute)
				}
				return p
			}),
			"space":  doc{"used_bytes": 12e12, "free_bytes": 37e12},
			"repair": doc{"extents_below_target": 0},
		},
		"hour":  makeActivity(120, 30*time.Second),
		"day":   makeActivity(288, 5*time.Minute),
		"queue": {"discipline": "fcfs", "running": 4, "pending": 20_000},
		"tasks": {"more": true, "tasks": makeList(1000, func(i int) doc {
			state := "pending"
			if i >= 996 {
				state = "running"
			}
			return doc{
				"id":      fmt.Sprint(i + 1),
				"name":    "sh",
				"command": []string{"sh", "-c", "sleep 1"},
				"state":   state,
				"owner":   "ann",
			}
		})},
		"history": {"tasks": makeList(200, func(i int) doc {
			return doc{
				"id":    fmt.Sprint(90_000 + i),
				"name":  "convert",
				"state": "done",
				"peer":  "peer-1",
				"owner": "ann",
			}
		})},
		"gantt": {"lanes": makeList(100, func(i int) doc {
			return doc{"peer": makeName("peer", i), "tasks": makeList(2, func(k int) doc {
				return doc{"id": fmt.Sprint(2*i + k), "name": "convert", "start": 1000 * k, "end": 1000*k + 900}
			})}
		})},
		"keys": {"more": true, "entries": makeList(200, func(i int) doc {
			return doc{"key": makeName("key", i), "value": i}
		})},
		"queues": {"queues": makeList(1000, func(i int) doc {
			return doc{"name": makeName("queue", i), "ready": 1, "max": 10, "in_flight": 0}
		})},
		"sems": {"semaphores": makeList(1000, func(i int) doc {
			waiters := makeList(1000, func(i int) doc { return doc{"process": makeName("p", i)} })
			return doc{"name": makeName("sem", i), "value": 0, "permits": 1, "holders": []doc{}, "waiters": waiters}
		})},
		"bank": {"resources": []doc{}, "processes": []doc{}},
		"graph": {"edges": makeList(5000, func(i int) doc {
			return doc{"from": makeName("p", i), "to": makeName("p", i+1), "over": "r"}
		})},
		"deadlock":  {"deadlocked": []string{}, "victims": []string{}},
		"directory": {},
	}

	mux := http.NewServeMux()
	mux.Handle("/", http.FileServer(http.Dir("../cmd/internal/web/dashboard/page")))
	sharedFiles, _ := os.ReadDir("../cmd/internal/web/filepage/page")
	for _, file := range sharedFiles {
		mux.Handle("/"+file.Name(), http.FileServer(http.Dir("../cmd/internal/web/filepage/page")))
	}
	mux.HandleFunc("/about", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"lab":false,"mounted":true}`)
	})

	mux.HandleFunc("/live", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		for _, makeName := range r.URL.Query()["doc"] {
			makeName, _, _ = strings.Cut(makeName, ":")
			text, _ := json.Marshal(docs[makeName])
			answer, _ := json.Marshal(doc{"code": 0, "out": string(text), "err": ""})
			fmt.Fprintf(w, "event: %s\ndata: %s\n\n", makeName, answer)
		}
		w.(http.Flusher).Flush()
		streams.Add(1)
		defer streams.Add(-1)
		<-r.Context().Done()
	})

	mux.HandleFunc("/follow", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
	})
	mux.HandleFunc("/list/", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(doc{
			"full":  "/mnt",
			"total": 1_000_000,
			"more":  "after=f",
			"entries": makeList(500, func(i int) doc {
				return doc{
					"name": makeName("f", i),
					"path": makeName("f", i),
					"kind": "file",
					"size": i,
					"time": minuteAgo,
				}
			}),
		})
	})
	mux.HandleFunc("/run", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"code":0,"out":"","err":""}`)
	})
	return mux
}

// The number of elements in the page depends on the rows shown, not on the size of the cluster.
func TestDashboardStaysSmallOnLargeCluster(t *testing.T) {
	b := browser.Open(t)
	var streams atomic.Int64
	server := httptest.NewServer(largeClusterHandler(&streams))
	defer func() {
		b.Navigate("about:blank") // the page would connect again
		server.CloseClientConnections()
		server.Close()
	}()
	b.SetViewport(1280, 900, false)

	for _, tc := range []struct {
		view, wantText string
		maxElements    int // elements in the page
	}{
		{"", "peer-99", 1500},
		{"files/", "500 of 1,000,000", 5500},
		{"jobs", "19,984 more", 3000},
		{"shared", "980 more", 3000},
		{"machines", "peer-99", 1500},
	} {
		b.Navigate(server.URL + "/#/" + tc.view)
		b.Wait(tc.view, fmt.Sprintf("document.querySelector('main')?.innerText.includes(%q)", tc.wantText))
		saveScreenshots(b, "large-"+strings.Trim(tc.view, "/"))
		elements := 0
		b.Eval("document.querySelectorAll('*').length", &elements)
		if elements > tc.maxElements {
			t.Errorf("%q has %d elements, more than %d", tc.view, elements, tc.maxElements)
		}
	}

	b.Wait("an older version", "document.querySelector('[data-key=id-8] .version.warn')")
	b.Eval("location.hash = '#/?last=day'", nil)
	b.Wait("a repair that has ended", showsTextJS("The copies on peer-7 are unreachable")+
		" && document.querySelector('[data-key=id-8]').textContent.includes('nothing is left to copy')")
	b.Wait("a gap that no curve crosses", `document.querySelector('#graphs [aria-current]')?.text === 'Last day' &&
		document.querySelectorAll('.graph .gap').length === 4 &&
		[...document.querySelectorAll('.graph .curve')].every(c => c.getAttribute('d').split('M').length === 3)`)
	saveScreenshots(b, "large-day")

	// The status is sent once here. Views that watch nothing else must still have it.
	b.Eval("location.hash = '#/events'", nil)
	b.Wait("events", showsTextJS("Peers that joined or left"))
	b.Eval("location.hash = '#/machines'", nil)
	b.Wait("machines after events", showsTextJS("Join another machine"))

	b.Eval("location.hash = '#/jobs'", nil)
	b.Wait("running tasks first", "document.querySelector('main tbody tr')?.innerText.startsWith('997')")
	pressButton(b, "Show more")
	b.Wait("more of the tasks",
		"document.querySelectorAll('main section')[0].querySelectorAll('tbody tr').length === 221")
	for _, mark := range []string{"after the oldest 1,000 tasks", "after the newest 200 tasks", "are not drawn"} {
		b.Wait("the mark of a cut list", showsTextJS(mark))
	}
	pressButton(b, "Show all")
	b.Wait("the way to the rest", "document.getElementById('console').textContent.includes('dfsctl task list')")

	// A browser opens six connections to one server for all tabs together, so hidden ones close theirs.
	for _, hidden := range []bool{true, false} {
		b.Eval(fmt.Sprintf(`Object.defineProperty(document, 'hidden', { value: %v, configurable: true })
			document.dispatchEvent(new Event('visibilitychange'))`, hidden), nil)
		deadline := time.Now().Add(time.Minute)
		for ; (streams.Load() == 0) != hidden; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("hidden: %v, and %d streams", hidden, streams.Load())
			}
		}
	}

	b.Eval("document.querySelector('.skip').click()", nil)
	b.Wait("the way to the content", "location.hash === '#/jobs' && document.activeElement.id === 'main'")
	for _, e := range b.Errors() {
		t.Error(e)
	}
}
