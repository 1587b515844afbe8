package control

import (
	"bytes"
	"context"
	"io"
	"testing"

	"dfs/cluster/admin"
	"dfs/net/fault"
)

// singleFileDaemon is a daemon that keeps the last file, and accepts only requests whose rights it is to check.
type singleFileDaemon struct {
	t    *testing.T
	path admin.Path
	data []byte
	size int64
}

func (d *singleFileDaemon) PutFile(_ context.Context, ask admin.FileAsk, src io.Reader) (err error) {
	if !ask.CheckRights {
		d.t.Error("a put with the rights of the peer's owner")
	}
	d.path = ask.Path
	d.size = ask.Size
	d.data, err = io.ReadAll(src)
	return err
}

func (d *singleFileDaemon) FetchFile(
	_ context.Context, ask admin.FileAsk, use func(admin.FileEntry, io.Reader) error,
) error {
	if !ask.CheckRights {
		d.t.Error("a get with the rights of the peer's owner")
	}
	switch ask.Path {
	case d.path:
		return use(admin.FileEntry{Size: d.size}, bytes.NewReader(d.data))
	case "/a":
		return fault.New("path", fault.IsDir, "%q", ask.Path)
	}
	return fault.New("path", fault.NotExist, "%q", ask.Path)
}

func TestTokenlessGateServesNoFilesWithoutMount(t *testing.T) {
	daemon := &singleFileDaemon{t: t, path: "/a"}
	files := fileReadWriteJSONAPI{mount: func() string { return "" }, daemon: daemon, tokenOptional: true}

	_, getErr := files.get(t.Context(), &jsonRequestFieldReader{values: map[string]any{"path": "a"}})
	_, putErr := files.put(t.Context(), &jsonRequestFieldReader{values: map[string]any{"path": "a", "data": "aGk="}})
	if fault.KindOf(getErr) != fault.Permission || fault.KindOf(putErr) != fault.Permission || daemon.data != nil {
		t.Errorf("get: %v; put: %v; stored %q", getErr, putErr, daemon.data)
	}
}

func TestFilesGoThroughDaemonWithoutMount(t *testing.T) {
	daemon := &singleFileDaemon{t: t}
	files := fileReadWriteJSONAPI{mount: func() string { return "" }, daemon: daemon}
	get := func(path string) (map[string]any, error) {
		return files.get(t.Context(), &jsonRequestFieldReader{values: map[string]any{"path": path}})
	}

	if _, err := files.put(t.Context(),
		&jsonRequestFieldReader{values: map[string]any{"path": "a/b", "data": "aGk="}}); err !=
		nil {
		t.Fatal(err)
	}
	if answer, err := get("/a/b"); err != nil || answer["data"] != "aGk=" {
		t.Errorf("%v, %v", answer, err)
	}

	daemon.size = FileMax + 1
	for path, want := range map[string]fault.Kind{"/a": fault.Invalid, "/c": fault.NotExist, "/a/b": fault.TooBig} {
		if _, err := get(path); fault.KindOf(err) != want {
			t.Errorf("%s: %v, want %v", path, err, want)
		}
	}
}
