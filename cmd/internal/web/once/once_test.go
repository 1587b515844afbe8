package once

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"dfs/net/clock/clocktest"
)

// fixture is a store whose handler answers with the number of its run and the request's body.
type fixture struct {
	Store
	runs   int
	during func(*http.Request)
}

func newRequest(method, target, id, body string) *http.Request {
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	r.Header.Set(Header, id)
	return r
}

func (f *fixture) serve(login string, r *http.Request) *httptest.ResponseRecorder {
	recorder := httptest.NewRecorder()
	f.Serve(recorder, r, login, func(w http.ResponseWriter, r *http.Request) {
		f.runs++
		run := strconv.Itoa(f.runs)
		if f.during != nil {
			f.during(r)
		}
		w.Header().Set("Run", run)
		w.WriteHeader(http.StatusCreated)
		_, _ = io.Copy(w, r.Body)
	})
	return recorder
}

func (f *fixture) post(login, id, body string) *httptest.ResponseRecorder {
	return f.serve(login, newRequest("POST", "/a", id, body))
}

func wantRun(t *testing.T, w *httptest.ResponseRecorder, want int) {
	t.Helper()
	if got := w.Header().Get("Run"); w.Code != http.StatusCreated || got != strconv.Itoa(want) {
		t.Errorf("got status %d from run %q, want the result of run %d", w.Code, got, want)
	}
}

func wantRefusal(t *testing.T, w *httptest.ResponseRecorder, want *reply) {
	t.Helper()
	if w.Code != want.status || w.Body.String() != string(want.body) {
		t.Errorf("got %d %.80q, want %d %q", w.Code, w.Body, want.status, want.body)
	}
}

func TestRepeatGetsFirstResult(t *testing.T) {
	var f fixture
	wantRun(t, f.post("ann", "1", "text"), 1)

	repeat := f.post("ann", "1", "text")

	wantRun(t, repeat, 1)
	if repeat.Body.String() != "text" {
		t.Errorf("the repeat has the body %q, want the first one", repeat.Body)
	}
	wantRun(t, f.post("ann", "2", "text"), 2)
}

func TestReadsUploadsAndRequestsWithoutIDAlwaysRun(t *testing.T) {
	for method, id := range map[string]string{"POST": "", "GET": "1", "PROPFIND": "1", "PUT": "1", "PATCH": "1"} {
		var f fixture
		wantRun(t, f.serve("ann", newRequest(method, "/a", id, "")), 1)
		wantRun(t, f.serve("ann", newRequest(method, "/a", id, "")), 2)
	}
}

func TestReusedIDIsRefused(t *testing.T) {
	var f fixture
	f.post("ann", "1", "")
	otherTarget := newRequest("POST", "/a", "1", "")
	otherTarget.Header.Set("Destination", "/b")

	for _, r := range []*http.Request{
		newRequest("DELETE", "/a", "1", ""),
		newRequest("POST", "/b", "1", ""),
		newRequest("POST", "/a?all", "1", ""),
		newRequest("POST", "/a", "1", "text"),
		otherTarget,
	} {
		wantRefusal(t, f.serve("ann", r), replyReusedID)
	}
	wantRun(t, f.post("ann", "1", ""), 1)
}

func TestRepeatWaitsForOriginalThatOutlivesItsConnection(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		release := make(chan struct{})
		f := fixture{during: func(r *http.Request) {
			<-release
			if err := r.Context().Err(); err != nil {
				t.Errorf("the original was cancelled: %v", err)
			}
		}}
		ctx, drop := context.WithCancel(t.Context())
		go f.serve("ann", newRequest("POST", "/a", "1", "").WithContext(ctx))
		synctest.Wait()
		drop()
		time.Sleep(2 * idleMax)

		wantRefusal(t, f.serve("ann", newRequest("POST", "/a", "1", "").WithContext(ctx)), replyUnknown)
		repeat := make(chan *httptest.ResponseRecorder)
		go func() { repeat <- f.post("ann", "1", "") }()
		synctest.Wait()
		close(release)

		wantRun(t, <-repeat, 1)
	})
}

func TestLoginEvictsOnlyItsOwnOldestResults(t *testing.T) {
	for _, size := range []int{0, replyMax} {
		var f fixture
		body := strings.Repeat("x", size)
		f.post("ann", "1", body)

		last := loginMax/(changeCost+size) + 1
		for id := 1; id <= last; id++ {
			wantRun(t, f.post("bob", strconv.Itoa(id), body), 1+id)
		}

		wantRun(t, f.post("ann", "1", body), 1)
		wantRun(t, f.post("bob", "2", body), 3)
		wantRun(t, f.post("bob", "1", body), last+2)
	}
}

func TestRunningChangesAreNeverEvicted(t *testing.T) {
	var f fixture
	for id := range loginMax / changeCost {
		f.begin("ann", digest([]byte(fmt.Sprintf("%32d", id))), digest{})
	}

	wantRefusal(t, f.post("ann", "1", ""), replyBusy)
	wantRun(t, f.post("bob", "1", ""), 1)
}

func TestIdleLoginIsForgotten(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var f fixture
		f.post("ann", "1", "")
		time.Sleep(idleMax)
		wantRun(t, f.post("ann", "1", ""), 1)

		time.Sleep(time.Second)
		f.post("bob", "1", "")

		if f.logins["ann"] != nil {
			t.Error("the results of an idle login are still kept")
		}
	})
}

func TestChangeWithLongReplyIsNotRepeated(t *testing.T) {
	var f fixture
	body := strings.Repeat("x", replyMax+1)

	if got := f.post("ann", "1", body).Body.Len(); got != len(body) {
		t.Errorf("the first reply has %d bytes, want %d", got, len(body))
	}
	wantRefusal(t, f.post("ann", "1", body), replyNotKept)
}

func TestAbortedChangeIsNotRepeated(t *testing.T) {
	f := fixture{during: func(*http.Request) { panic(http.ErrAbortHandler) }}
	func() {
		defer func() { _ = recover() }()
		f.post("ann", "1", "")
	}()

	wantRefusal(t, f.post("ann", "1", ""), replyUnknown)
}

func TestUnreadableRequestDoesNotUseItsID(t *testing.T) {
	var f fixture
	interrupted := newRequest("POST", "/a", "1", "")
	interrupted.Body = io.NopCloser(iotest.ErrReader(io.ErrUnexpectedEOF))

	wantRefusal(t, f.serve("ann", interrupted), replyInterrupted)
	wantRefusal(t, f.post("ann", "1", strings.Repeat("x", requestMax+1)), replyRequestTooLong)

	wantRun(t, f.post("ann", "1", "text"), 1)
}
