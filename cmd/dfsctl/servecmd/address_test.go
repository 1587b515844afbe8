package servecmd

import (
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/web/webdav"
)

func TestServePrintsOnlyAddressesInCertificate(t *testing.T) {
	file := filepath.Join(t.TempDir(), "private.pem")
	reloader := &webdav.TLSCertificateReloader{
		File:    file,
		KeyFile: file,
		Now:     time.Now,
		Hosts:   func() []string { return []string{"nas.example", "*.example", mdnsName(), "192.0.2.1"} },
	}
	if _, err := reloader.Load(); err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		listen, ownAddrs string
		days             int
		userCert         bool
		want, warning    string
	}{
		{":1", "192.0.2.1 2001:db8::1", 775, false, "192.0.2.1:1 LOCAL:1", ""},
		{":1", "192.0.2.1", 777, false, "192.0.2.1:1 LOCAL:1", "will be replaced on"},
		{":1", "192.0.2.2", 0, false, "LOCAL:1", "does not cover 192.0.2.2. "},
		{"192.0.2.2:1", "", 0, false, "192.0.2.2:1", "remove "},
		{":1", "192.0.2.2", 777, true, "nas.example:1 LOCAL:1", ""},
		{"127.0.0.1:1", "", 0, true, "127.0.0.1:1", "one of its names"},
	} {
		var ownAddrs []netip.Addr
		for text := range strings.FieldsSeq(c.ownAddrs) {
			ownAddrs = append(ownAddrs, netip.MustParseAddr(text))
		}
		settings := savedWebDAVSettings{Listen: c.listen, Certificate: admin.Path(file), OwnCertificate: !c.userCert}
		got, warnings := settings.checkCertificate(ownAddrs, time.Now().AddDate(0, 0, c.days))
		if strings.Join(got, " ") != strings.ReplaceAll(c.want, "LOCAL", mdnsName()) ||
			(warnings == nil) != (c.warning == "") || !strings.Contains(strings.Join(warnings, " "), c.warning) {
			t.Errorf("%+v: %q, %q", c, got, warnings)
		}
	}

	if got := sortNamesFirst([]string{"https://[::1]:1/", "https://a.local:1/"}); got[0] != "https://a.local:1/" {
		t.Error(got)
	}
}
