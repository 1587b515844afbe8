package admin_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/admin/admintest"
)

// contendUntil keeps two goroutines waiting for each other until done is closed.
func contendUntil(done <-chan struct{}) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}
				mu.Lock()
				time.Sleep(time.Millisecond)
				mu.Unlock()
			}
		})
	}
	wg.Wait()
}

func getProfile(ctx context.Context, h http.Handler, name string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/debug/pprof/"+name, nil))
	return w
}

func TestContentionProfilesShowWaitsDuringTheRequest(t *testing.T) {
	h, _ := admin.Handlers(admintest.New(t.TempDir(), "/mnt/dfs"))
	for _, name := range []string{"mutex", "block"} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			var wg sync.WaitGroup
			defer wg.Wait()
			defer cancel()
			wg.Go(func() { contendUntil(ctx.Done()) })
			wg.Go(func() { getProfile(ctx, h, name) })

			for !strings.Contains(getProfile(ctx, h, name+"?debug=1").Body.String(), "contendUntil") {
				if ctx.Err() != nil {
					t.Fatal("the profile lacks the waiting goroutines")
				}
			}
		})
	}
}

func TestContentionIsNotSampledAfterTheRequest(t *testing.T) {
	h, _ := admin.Handlers(admintest.New(t.TempDir(), "/mnt/dfs"))
	canceled, cancel := context.WithCancel(t.Context())
	cancel()

	for query, want := range map[string]int{
		"?debug=1":     http.StatusOK,
		"?seconds=ten": http.StatusBadRequest,
		"?seconds=60":  http.StatusInternalServerError, // the client has hung up
	} {
		if got := getProfile(canceled, h, "mutex"+query).Code; got != want {
			t.Errorf("%s: got status %d, want %d", query, got, want)
		}
		if rate := runtime.SetMutexProfileFraction(-1); rate != 0 {
			t.Errorf("%s: got a sampling rate of %d afterwards, want 0", query, rate)
		}
	}
}
