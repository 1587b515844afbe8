package integration

import (
	"fmt"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"dfs/integration/browser"
)

func TestEchoOfLongValueLeavesWindowFree(t *testing.T) {
	b := browser.Open(t)
	server := httptest.NewServer(largeClusterHandler(new(atomic.Int64)))
	defer func() {
		b.Navigate("about:blank") // the page would connect again
		server.CloseClientConnections()
		server.Close()
	}()
	const height, value = 700, "document.querySelector('[name=value]')"
	b.SetViewport(390, height, false)
	b.Navigate(server.URL + "/#/shared")
	b.Wait("the form", value)

	b.Eval(fmt.Sprintf(`{
		const { form } = %s
		form.elements.key.value = 'long'
		form.elements.value.value = 'x'.repeat(20000)
		form.requestSubmit()
	}`, value), nil)
	b.Wait("the answer", "document.querySelector('#console .good')")

	covered := 0
	b.Eval("document.querySelector('#console').offsetHeight", &covered)
	if covered > height/4 {
		t.Errorf("the echo covers %d of %d pixels, want at most a quarter", covered, height)
	}
}
