package admin_test

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"path"
	"time"

	"dfs/cluster/admin"
)

// recordingPeer is a ready and healthy peer that records its calls and its audit records, in their order.
//
// Its handlers are the methods of a Client, which turn their arguments into a request again. That request is recorded,
// so a new verb needs no code here. The methods below are those that Client lacks, or has with another signature.
type recordingPeer struct {
	*admin.Client
	role         string
	calls        []string
	auditRecords []admin.Act
}

func newRecordingPeer(role string) *recordingPeer {
	p := &recordingPeer{role: role}
	p.Client = admin.NewClientWithDialer("", func(context.Context) (net.Conn, error) {
		client, server := net.Pipe()
		go p.recordRequest(server)
		return client, nil
	})
	return p
}

// cannedReplies has the replies of the verbs for which null is not enough.
var cannedReplies = map[string]string{
	"durable":       `true`,
	"quota-history": `{"result":{}}`,
	"stat":          fmt.Sprintf(`{"uid":%d}`, owner),
	"status":        `{"self":{"ready":true},"cluster":{"health":"healthy"}}`,
	"token":         `{"id":"t1"}`,
}

// recordRequest records and answers one request. After an error it closes conn, so that the client's call fails.
func (p *recordingPeer) recordRequest(conn net.Conn) {
	defer conn.Close()
	req, err := http.ReadRequest(bufio.NewReader(conn))
	if err != nil {
		return
	}
	body, err := io.ReadAll(req.Body)
	if err != nil {
		return
	}

	verb := path.Base(req.URL.Path)
	p.recordf("%s %s", verb, body)
	fmt.Fprint(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n", cmp.Or(cannedReplies[verb], "null"))
}

func (p *recordingPeer) recordf(format string, args ...any) {
	p.calls = append(p.calls, fmt.Sprintf(format, args...))
}

func (p *recordingPeer) Rank() (string, []string)           { return p.role, []string{"host-a", "host-b"} }
func (*recordingPeer) ReadyAt() (mount string, ready bool)  { return "", false }
func (*recordingPeer) SnapshotStatus() admin.SnapshotStatus { return admin.SnapshotStatus{} }
func (*recordingPeer) Metrics() []admin.Metric              { return nil }
func (*recordingPeer) RemovedErr() error                    { return nil }
func (*recordingPeer) FloorErr() error                      { return nil }

func (p *recordingPeer) Attend(context.Context) (end func()) {
	p.recordf("Attend")
	return func() {}
}

func (p *recordingPeer) Record(a admin.Act) {
	p.recordf("audit %q on %q: %s", a.What, a.On, a.Result)
	p.auditRecords = append(p.auditRecords, a)
}

func (p *recordingPeer) WhereFrom(_ context.Context, path string, from int64) (admin.Where, error) {
	p.recordf("WhereFrom(%q, %d)", path, from)
	return admin.Where{}, nil
}

func (p *recordingPeer) DrainBlockers(_ context.Context, peer string, _ time.Duration) ([]admin.UnmetFile, error) {
	p.recordf("DrainBlockers(%q)", peer)
	return nil, nil
}

func (p *recordingPeer) UnsentFiles(ctx context.Context) (admin.UnsentFiles, error) {
	return p.Client.UnsentFiles(ctx), nil
}

func (p *recordingPeer) ListTrashParts(ctx context.Context, ask admin.TrashAsk, _ func(admin.TrashList) error) error {
	_, err := p.ListWholeTrash(ctx, ask)
	return err
}
