package recovery

import (
	"strings"
	"testing"

	"dfs/net/cluster"
)

func TestOutageAdviceNamesSetupOnlyForLinuxAdmin(t *testing.T) {
	for _, c := range []struct {
		role         cluster.Role
		system, want string
	}{
		{cluster.Admin, "linux", "dfsd setup on desktop"},
		{cluster.Admin, "windows", "dfsctl cluster recover"},
		{cluster.User, "linux", "dfsctl cluster recover"},
	} {
		v := cluster.View{Peers: []cluster.Peer{{Member: cluster.Member{Name: "desktop", Role: c.role}}}}
		if got := outageAdvice(v, c.system); !strings.HasSuffix(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
