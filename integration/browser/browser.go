// Package browser drives a real Chromium in tests: it opens pages, asks them questions in JavaScript and takes
// pictures.
//
// It speaks Chromium's debugging protocol over two pipes, one JSON message at a time. The libraries for that protocol
// take longer to compile than all of dfs.
package browser

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"
)

// waitTimeout bounds every wait. It is long because a loaded machine is slow; no test measures speed with it.
const waitTimeout = 90 * time.Second

// Browser is a running Chromium with one page.
type Browser struct {
	t           *testing.T
	commandPipe *os.File
	session     string
	ended       chan struct{} // closed when Chromium has closed its pipe

	mu      sync.Mutex
	lastID  int
	waiting map[int]chan protocolMessage
	errors  []string // exceptions and console errors of the page
	held    []string // the ids of requests whose answers wait in HoldAnswers
}

type protocolMessage struct {
	ID     int             `json:"id"`
	Method string          `json:"method"`
	Params json.RawMessage `json:"params"`
	Result json.RawMessage `json:"result"`
	Error  *struct {
		Message string `json:"message"`
	} `json:"error"`
}

// Open starts Chromium, or skips the test where there is none. The browser ends with the test.
func Open(t *testing.T) *Browser {
	t.Helper()
	program := ""
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if p, err := exec.LookPath(name); err == nil && program == "" {
			program = p
		}
	}
	if program == "" {
		t.Skip("chromium is missing: apt install chromium")
	}

	args := []string{"--headless", "--disable-gpu", "--disable-quic", "--no-first-run",
		"--disable-background-networking",
		"--disable-component-update", "--disable-sync", "--disable-dev-shm-usage", "--hide-scrollbars",
		"--remote-debugging-pipe", "--user-data-dir=" + t.TempDir()}
	if os.Geteuid() == 0 { // it does not start as root otherwise
		args = append(args, "--no-sandbox")
	}

	childIn, toChromium, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	fromChromium, childOut, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}

	cmd := exec.Command(program, args...)
	cmd.ExtraFiles = []*os.File{childIn, childOut} // descriptors 3 and 4
	// Its helper processes inherit standard error. So Wait also waits for them, and none still writes into the
	// directory when the test deletes it.
	stderr := &strings.Builder{}
	cmd.Stderr = stderr
	cmd.WaitDelay = 10 * time.Second
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	childIn.Close()
	childOut.Close()

	b := &Browser{t: t, commandPipe: toChromium, waiting: map[int]chan protocolMessage{}, ended: make(chan struct{})}
	go func() { b.listen(fromChromium); close(b.ended) }()
	t.Cleanup(func() {
		_ = b.tryCall("", "Browser.close", nil, nil) // it may end before it answers
		toChromium.Close()
		defer time.AfterFunc(waitTimeout, func() { _ = cmd.Process.Kill() }).Stop()
		if err := cmd.Wait(); err != nil && t.Failed() {
			t.Logf("chromium: %v\n%s", err, stderr)
		}
		fromChromium.Close()
		<-b.ended
	})

	var target struct {
		ID string `json:"targetId"`
	}
	b.Call("", "Target.createTarget", map[string]any{"url": "about:blank"}, &target)

	var session struct {
		ID string `json:"sessionId"`
	}
	b.Call("", "Target.attachToTarget", map[string]any{"targetId": target.ID, "flatten": true}, &session)
	b.session = session.ID

	for _, domain := range []string{"Page", "Runtime", "Log"} {
		b.Call(b.session, domain+".enable", nil, nil)
	}
	return b
}

func (b *Browser) listen(replyPipe *os.File) {
	r := bufio.NewReaderSize(replyPipe, 1<<20)
	for {
		text, err := r.ReadBytes(0)
		if err != nil {
			return
		}
		var m protocolMessage
		if json.Unmarshal(text[:len(text)-1], &m) != nil {
			continue
		}

		b.mu.Lock()
		if reply := b.waiting[m.ID]; reply != nil {
			delete(b.waiting, m.ID)
			reply <- m
		}
		switch m.Method {
		case "Runtime.exceptionThrown", "Log.entryAdded":
			b.errors = append(b.errors, string(m.Params))
		case "Fetch.requestPaused":
			var paused struct{ RequestID string }
			_ = json.Unmarshal(m.Params, &paused)
			b.held = append(b.held, paused.RequestID)
		}
		b.mu.Unlock()
	}
}

// Call sends one command of the protocol and decodes its result.
func (b *Browser) Call(session, method string, params, result any) {
	b.t.Helper()
	if err := b.tryCall(session, method, params, result); err != nil {
		b.t.Fatalf("%s: %v", method, err)
	}
}

// protocolError is an error that Chromium answered.
type protocolError string

func (e protocolError) Error() string { return string(e) }

func (b *Browser) tryCall(session, method string, params, result any) error {
	if params == nil {
		params = struct{}{}
	}

	b.mu.Lock()
	b.lastID++
	reply := make(chan protocolMessage, 1)
	b.waiting[b.lastID] = reply
	req := map[string]any{"id": b.lastID, "method": method, "params": params}
	if session != "" {
		req["sessionId"] = session
	}
	text, err := json.Marshal(req)
	if err == nil {
		_, err = b.commandPipe.Write(append(text, 0))
	}
	b.mu.Unlock()
	if err != nil {
		return err
	}

	select {
	case m := <-reply:
		if m.Error != nil {
			return protocolError(m.Error.Message)
		}
		if result == nil {
			return nil
		}
		return json.Unmarshal(m.Result, result)
	case <-b.ended:
		return errors.New("chromium has ended")
	case <-time.After(waitTimeout):
		return errors.New("no answer")
	}
}

// Navigate opens an address.
func (b *Browser) Navigate(url string) {
	b.t.Helper()
	b.Call(b.session, "Page.navigate", map[string]any{"url": url}, nil)
}

// Eval runs JavaScript in the page, waits for promises, and decodes the value.
func (b *Browser) Eval(script string, result any) {
	b.t.Helper()
	if err := b.eval(script, result); err != nil {
		b.t.Fatalf("%s: %v", script, err)
	}
}

func (b *Browser) eval(script string, result any) error {
	var reply struct {
		Result struct {
			Value json.RawMessage `json:"value"`
		} `json:"result"`
		Exception *struct {
			Text      string `json:"text"`
			Exception struct {
				Description string `json:"description"`
			} `json:"exception"`
		} `json:"exceptionDetails"`
	}
	err := b.tryCall(b.session, "Runtime.evaluate",
		map[string]any{"expression": script, "awaitPromise": true, "returnByValue": true, "userGesture": true}, &reply)
	switch {
	case err != nil:
		return err
	case reply.Exception != nil:
		return fmt.Errorf("%s %s", reply.Exception.Text, reply.Exception.Exception.Description)
	case result != nil && len(reply.Result.Value) > 0:
		return json.Unmarshal(reply.Result.Value, result)
	}
	return nil
}

// Wait waits until an expression is true in the page. It asks again if one page has just replaced another.
func (b *Browser) Wait(what, expression string) {
	b.t.Helper()
	for deadline := time.Now().Add(waitTimeout); ; time.Sleep(50 * time.Millisecond) {
		ok := false
		err := b.eval("!!("+expression+")", &ok)
		if ok {
			return
		}
		if _, refused := errors.AsType[protocolError](err); err != nil && !refused {
			b.t.Fatalf("%s: %v", what, err)
		}
		if time.Now().After(deadline) {
			text := ""
			b.Eval("document.body.innerText", &text)
			b.t.Fatalf("%s: not within %v; the page says:\n%s\n%s", what, waitTimeout, text,
				strings.Join(b.Errors(), "\n"))
		}
	}
}

// AwaitFrame waits until the page has drawn all that it has planned to draw.
func (b *Browser) AwaitFrame() {
	b.t.Helper()
	b.Eval("new Promise(done => requestAnimationFrame(() => requestAnimationFrame(() => done())))", nil)
}

// SetViewport sets the size of the window, and the dark or light color scheme.
func (b *Browser) SetViewport(width, height int, dark bool) {
	b.t.Helper()
	b.Call(b.session, "Emulation.setDeviceMetricsOverride", map[string]any{
		"width":             width,
		"height":            height,
		"deviceScaleFactor": 1,
		"mobile":            width < 600,
	}, nil)
	scheme := map[bool]string{false: "light", true: "dark"}[dark]
	b.Call(b.session, "Emulation.setEmulatedMedia", map[string]any{
		"features": []map[string]string{{"name": "prefers-color-scheme", "value": scheme}}}, nil)
}

// ChooseFile gives a field a file or a folder of this machine, as the browser's dialog would.
func (b *Browser) ChooseFile(selector, path string) {
	b.t.Helper()
	var field struct{ Result struct{ ObjectID string } }
	b.Call(b.session, "Runtime.evaluate",
		map[string]any{"expression": fmt.Sprintf("document.querySelector(%q)", selector)}, &field)
	b.Call(b.session, "DOM.setFileInputFiles",
		map[string]any{"objectId": field.Result.ObjectID, "files": []string{path}}, nil)
}

// Drop drops a file or a folder of this machine on the middle of an element.
func (b *Browser) Drop(selector, path string) {
	b.t.Helper()
	var rect struct{ X, Y, Width, Height float64 }
	b.Eval(fmt.Sprintf("document.querySelector(%q).getBoundingClientRect().toJSON()", selector), &rect)
	data := map[string]any{"items": []any{}, "files": []string{path}, "dragOperationsMask": 1}
	for _, step := range []string{"dragEnter", "dragOver", "drop"} {
		b.Call(b.session, "Input.dispatchDragEvent",
			map[string]any{"type": step, "x": rect.X + rect.Width/2, "y": rect.Y + rect.Height/2, "data": data}, nil)
	}
}

// Swipe moves a finger sideways.
func (b *Browser) Swipe(from, to, y int) {
	b.t.Helper()
	b.AwaitFrame()
	points := [][]map[string]int{{{"x": from, "y": y}}, {{"x": to, "y": y}}, {}}
	for i, step := range []string{"touchStart", "touchMove", "touchEnd"} {
		b.Call(b.session, "Input.dispatchTouchEvent", map[string]any{"type": step, "touchPoints": points[i]}, nil)
	}
}

// LimitUploads sets the bytes that the page can send in a second. -1 ends the limit.
func (b *Browser) LimitUploads(rate int) {
	b.t.Helper()
	b.Call(b.session, "Network.enable", nil, nil)
	b.Call(b.session, "Network.emulateNetworkConditions",
		map[string]any{"offline": false, "latency": 0, "downloadThroughput": -1, "uploadThroughput": rate}, nil)
}

// Zoom enlarges the page, as two fingers do.
func (b *Browser) Zoom(scale float64) {
	b.t.Helper()
	b.Call(b.session, "Emulation.setPageScaleFactor", map[string]any{"pageScaleFactor": scale}, nil)
}

// Screenshot writes the page as it looks into a file.
func (b *Browser) Screenshot(name string) {
	b.t.Helper()
	var reply struct {
		Data string `json:"data"`
	}
	wholePage := false // of a very long page, only the window
	b.AwaitFrame()
	b.Eval("document.body.scrollHeight < 5000", &wholePage)
	b.Call(b.session, "Page.captureScreenshot", map[string]any{"format": "png", "captureBeyondViewport": wholePage},
		&reply)
	data, err := base64.StdEncoding.DecodeString(reply.Data)
	if err == nil {
		err = os.WriteFile(name, data, 0o644)
	}
	if err != nil {
		b.t.Fatal(fmt.Errorf("picture: %w", err))
	}
}

// Errors returns the page's exceptions and console errors since the last call.
func (b *Browser) Errors() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := b.errors
	b.errors = nil
	return all
}
