package control

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// The fast decoder of handleStdin gives the same answers as the plain JSON decoder.
func TestFastStdinDecoderMatchesJSONDecoder(t *testing.T) {
	mux := http.NewServeMux()
	echo := func(_ context.Context, req FeedAsk) (FeedAsk, error) { return req, nil }
	handle(mux, "plain", echo)
	handleStdin(mux, "fast", echo)
	post := func(verb, body string) (code int, answer FeedAsk) {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/v1/"+verb, strings.NewReader(body)))
		json.Unmarshal(w.Body.Bytes(), &answer)
		return w.Code, answer
	}

	for _, body := range []string{
		`{"id":"1","from":3,"data":"aGk/","end":true}`, `{"data":"aGk\/"}`, `{"data": "aGk="}`, `{"id":"1"}`,
		`{"id":"\"data\":\"aGk=\""}`, `{"x\"data":"aGk="}`, `{"data":"aGk="`, `{"data":"aGk=`, `{"data":"!"}`,
		`{"data":"` + strings.Repeat("A", requestBytesMax) + `"}`,
	} {
		wantCode, want := post("plain", body)
		code, got := post("fast", body)
		if code != wantCode || got.ID != want.ID || got.End != want.End || string(got.Data) != string(want.Data) {
			t.Errorf("%.50s: %d %+v, want %d %+v", body, code, got, wantCode, want)
		}
	}
}
